"""The restic repository: its catalogue, manifests, retention and maintenance."""
