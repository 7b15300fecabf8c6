"""The subnets and ports of stacks, and the ways to reach a container from outside its network."""
