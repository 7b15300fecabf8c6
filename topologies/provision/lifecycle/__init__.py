"""The steps that `up`, `down`, `recover` and `hosts` run before and after Pulumi."""
