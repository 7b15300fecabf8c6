"""The copies of Pulumi's state on a stack's Docker hosts, which keep an outdated state from being deployed."""
