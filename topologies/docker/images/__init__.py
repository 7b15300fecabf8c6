"""Images for nodes and helpers: which one a stack gets, what it contains, and how it is pulled or built."""
