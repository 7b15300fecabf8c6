"""What `up` does to running servers, until they form the declared topology."""
