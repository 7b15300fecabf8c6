"""Drills against a Redis that is not one of our stacks. They need no Docker, and send no administrative command."""
