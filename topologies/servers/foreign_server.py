"""What drills and migrations both must know to reach a server outside a stack: which logins to try, and what errors mean."""

WITHOUT_CERTIFICATE = ("certificate required", "handshake failure", "reset by peer", "closed by server", "eof", "broken pipe")
"""Errors that suggest a missing client certificate. They vary with the TLS version and timing."""


def entry_logins(user: str, password: str, *, sentinel_user: str, sentinel_password: str) -> list[tuple[str, str]]:
    """The users and passwords to try at an address, in order. A sentinel may have another login than its servers, or none."""
    logins = [(user, password), ("", sentinel_password)]
    if sentinel_password:
        logins.append((user, sentinel_password))
    if sentinel_user:  # first, because the default user may get in and lack the rights
        logins.insert(0, (sentinel_user, sentinel_password or password))
    return list(dict.fromkeys(logins))


def is_unknown_command(error: Exception) -> bool:
    """Whether a server or a proxy does not have a command at all, for any login."""
    return any(words in str(error).lower() for words in ("unknown command", "unsupported command"))


def is_wrong_name(error: Exception) -> bool:
    """Whether a certificate is trusted, but not valid for the expected name."""
    return "mismatch, certificate is not valid" in str(error)


def tls_problem(error: Exception, *, is_private_ca: bool, has_certificate: bool) -> str:
    """What a server lacks or wants, to follow its name in a sentence; empty if the error is not about certificates."""
    if is_wrong_name(error):
        option = ", or add --no-check-hostname to accept any certificate of your CA" if is_private_ca else ""
        return f"has a certificate for another name; use that in the address{option}"
    if any(words in str(error) for words in ("unable to get", "self-signed certificate", "self signed certificate")):
        return "has a certificate of a CA that is not trusted; name that CA with --ca"
    if not has_certificate and any(words in str(error).lower() for words in WITHOUT_CERTIFICATE):
        return "probably wants a client certificate; name it with --cert and --key"
    return ""
