"""A standby at a second site: linking two stacks, and moving the writes from one to the other."""
