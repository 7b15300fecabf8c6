"""Reads all that servers hold with ordinary commands, to compare them without the toolkit's digest."""


def read_everything(connections, databases=1):
    """Type, expiry and value of every key, and the function libraries; `connections` open a client of a database of a primary."""
    found = {}
    for connect in connections:
        for database in range(databases):
            with connect(db=database) as client:
                ask = _raw(client)
                for key in ask("KEYS", "*"):
                    kind = ask("TYPE", key).decode()
                    if value := READERS[kind](ask, key):
                        found[database, key] = (kind, ask("PEXPIRETIME", key), value)
                found["libraries"] = sorted(_named(one)[b"library_code"] for one in ask("FUNCTION", "LIST", "WITHCODE"))
    return found


def differences(expected, found):
    """Both values of each key that differs."""
    return {key: (expected.get(key), found.get(key)) for key in expected | found if expected.get(key) != found.get(key)}


def _raw(client):
    client.response_callbacks.clear()
    return client.execute_command


def _named(flat):
    return dict(zip(flat[::2], flat[1::2], strict=True))


def _hash(ask, key):
    fields = _named(ask("HGETALL", key))
    has_expiry = fields and ask("COMMAND", "INFO", "HPEXPIRETIME") != [None]
    times = ask("HPEXPIRETIME", key, "FIELDS", len(fields), *fields) if has_expiry else [-1] * len(fields)
    return dict(zip(fields, zip(fields.values(), times, strict=True), strict=True))


def _stream(ask, key):
    """Without what Redis does not replicate: consumers without entries, when they were seen, how many entries were read."""
    state = _named(ask("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    groups = [(group[b"name"], group[b"last-delivered-id"], group[b"pending"]) for group in map(_named, state[b"groups"])]
    return state[b"entries"], state[b"last-generated-id"], groups


def _vectors(ask, key):
    names = ask("VRANDMEMBER", key, 1000)
    return {name: (ask("VEMB", key, name), ask("VGETATTR", key, name)) for name in names}


def _scores(ask, key):
    return {member: float(score) for member, score in _named(ask("ZRANGE", key, 0, -1, "WITHSCORES")).items()}


def _string(ask, key):
    value = ask("GET", key)
    return [value[:8] + value[16:] if value.startswith(b"HYLL") else value]  # without the cached count of a HyperLogLog


READERS = {
    "string": _string,
    "list": lambda ask, key: ask("LRANGE", key, 0, -1),
    "set": lambda ask, key: {*ask("SMEMBERS", key)},
    "zset": _scores,
    "hash": _hash,
    "stream": _stream,
    "vectorset": _vectors,
}
