"""Stacks that live as long as one process needs them: sandboxes, rehearsals, twins. They need Docker, and no Pulumi."""
