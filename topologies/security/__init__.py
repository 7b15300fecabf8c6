"""Certificates, passwords and ACL rules. `topologies.operations.rotation` replaces them on a running stack."""
