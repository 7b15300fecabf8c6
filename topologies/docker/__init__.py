"""Everything that is asked of Docker or done to its objects, by subject."""
