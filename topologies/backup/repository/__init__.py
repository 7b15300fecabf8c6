"""The restic repository: its catalogue, manifests, retention, verification and checks."""
