"""The runner behind `make test-release` and `make test-rotation`."""
