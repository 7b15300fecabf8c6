"""The live tests of `make test`: the main path of every topology, with no assertion on time."""
