"""The Pulumi program and its components, and the steps that `up` and `down` run around Pulumi."""
