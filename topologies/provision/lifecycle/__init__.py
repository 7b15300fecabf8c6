"""What `up`, `down`, `recover` and `hosts` do around Pulumi."""
