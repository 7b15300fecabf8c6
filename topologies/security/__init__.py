"""Certificates, passwords and ACL rules. `topologies.rotation` replaces them on a running stack."""
