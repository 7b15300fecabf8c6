"""One-shot jobs in a container in the stack's network: how they are started, and how they take snapshots."""
