"""Changes to the servers of a running stack: convergence, resharding, rotation, switchover and promotion.

Commands, Pulumi's providers and drills all call the same operation.
"""
