"""Writes the configuration folder of the `docker` command."""

import hashlib
import json


def add_context(folder, name, address, with_certificates=False):
    key = hashlib.sha256(name.encode()).hexdigest()
    (stored := folder / "contexts" / "meta" / key).mkdir(parents=True)
    (stored / "meta.json").write_text(json.dumps({"Name": name, "Endpoints": {"docker": {"Host": address}}}))
    if with_certificates:
        (folder / "contexts" / "tls" / key / "docker").mkdir(parents=True)


def configure(folder, **settings):
    (folder / "config.json").write_text(json.dumps(settings))
