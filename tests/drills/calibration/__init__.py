"""The drill beside a second, independent measurement."""
