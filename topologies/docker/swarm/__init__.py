"""Connects several Docker hosts with an overlay network, and checks that they can reach each other."""
