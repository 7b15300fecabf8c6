"""The two sites of a standby pair: how they reach each other, what their nodes record, and whether they fit."""
