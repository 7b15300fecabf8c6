"""Network addresses as text."""

from ipaddress import ip_address


def split_address(text: str) -> tuple[str, int]:
    """Split `host:port`. An IPv6 host may have colons of its own. Raises ValueError without a port."""
    host, _, port = text.rpartition(":")
    return host, int(port)


def is_ip_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True
