"""The search behind `make explore`: generated scenarios on real stacks, and three judges. See docs/explore.md.

Pure: dimensions, scenario, pairs, commands, history, judges, shrink. With side effects: sites, accidents, user, play, run.
"""
