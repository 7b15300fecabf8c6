"""What a spec results in: nodes, placement, addresses, memory, configuration files and outputs. Pure."""
