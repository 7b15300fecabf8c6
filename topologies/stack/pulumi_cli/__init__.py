"""Runs Pulumi's command line: finds or installs it, reads its backend, and translates its failures."""
