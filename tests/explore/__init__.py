"""The search behind `make explore`: generated scenarios on real stacks, and their judges. See tests/explore/README.md.

Pure: dimensions, scenario, specs, pairs, commands, values, allowances, history, judges, traffic_judges, user, shrink.
"""
