"""The Pulumi resources of a stack, and what the running program knows of its Pulumi stack."""
