"""Decides at each `up` which authority signs, and which nodes get a new certificate."""

from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

from topologies.errors import InvalidInput
from topologies.remedies import guide
from topologies.security.ca_folder import load_certificates, missing_issuer, read_ca_folder
from topologies.security.certificate_authority import Authority, is_valid, issue, load, new_authority, outdated
from topologies.security.generations import Generations, next_generations

FIRST = "1"
"""The generation of an authority that was made with the stack."""


def renewed(props: Mapping[str, Any], known: Mapping[str, Any]) -> dict[str, Any]:
    """Compute the outputs of the resource `Certificates`, keeping as much of its current outputs (`known`) as possible.

    `names` are, for each node, the addresses and names under which it is reached; `ca_folder` is that of `tls.ca`; `rotation` is
    `Rotations.for_certificates`. Outputs: `ca` (the trusted certificates), `nodes` (certificates with private keys), `authority`,
    which signs, and all `authorities` of the stack by generation. The key of an authority from a folder stays there.
    """
    names, nodes, rotation = props["names"], known.get("nodes", {}), props.get("rotation") or {}
    given = read_ca_folder(Path(props["ca_folder"]), names) if props.get("ca_folder") else None
    own = {} if given else _own_authorities(props["stack"], rotation.get("ca"), known)
    authority = given.authority if given else next(iter(own.values()))
    trusted = authority.certificates if given else "".join(one.certificates for one in own.values())
    was_refused = bool(nodes) and _is_refused(next(iter(nodes.values())), known["ca"])
    if was_refused:
        trusted += known["ca"]  # the nodes still show those certificates, and `up` has to reach them
    if given and given.issued:
        new = given.issued
    else:
        # Redis sentinels read the trusted certificates only when they start, and show only their own. So every node gets a new
        # certificate when the trusted ones change: a sentinel that shows its old one has to restart.
        is_other_trust = trusted != known.get("ca", trusted)
        ordered = rotation.get("certificates", {}).get("generation", 0)
        due = names if is_other_trust else outdated(authority, names, nodes, issued_after=ordered)
        new = {node: issue(authority, node, names[node]) for node in due if node in names}
    result = {
        "stack": props["stack"],
        "names": names,
        "ca_folder": props.get("ca_folder"),
        "rotation": props.get("rotation"),
        "authority": {"certificates": authority.certificates, "key": "" if given else authority.key},
        "authorities": {generation: asdict(one) for generation, one in own.items()},
        "ca": trusted,
        "nodes": {node: new.get(node) or nodes[node] for node in names},
    }
    if nodes and not was_refused:
        _require_common_trust(known, result)
    return result


def has_changed(props: Mapping[str, Any], known: Mapping[str, Any]) -> bool:
    """Whether a node needs another certificate, or another authority is trusted."""
    after = renewed(props, known)
    return any(after[name] != known[name] for name in ("ca", "nodes"))


def _own_authorities(stack: str, rotation: Mapping[str, Any] | None, known: Mapping[str, Any]) -> dict[str, Authority]:
    """The authorities that `up` has made for the stack, by generation. The first one signs, all are trusted."""
    signing = known.get("authority") or {}
    kept = known.get("authorities") or {}
    if not kept or not is_valid(load(signing["certificates"])):
        # Clients may trust a successor already, whose turn was missed.
        valid = [(generation, Authority(**one)) for generation, one in kept.items() if is_valid(load(one["certificates"]))]
        return dict(valid[-1:]) or {str(int(rotation["generation"])) if rotation else FIRST: new_authority(stack)}
    in_use = next(int(generation) for generation, one in kept.items() if one["key"] == signing["key"])
    after = next_generations(Generations(frozenset(map(int, kept)), in_use), rotation)
    ordered = sorted(after.valid, key=lambda generation: (generation != after.in_use, generation))
    return {
        str(generation): Authority(**kept[str(generation)]) if str(generation) in kept else new_authority(stack)
        for generation in ordered
    }


def _is_refused(pem: str, ca: str) -> bool:
    """Whether an authority of this node's certificate has expired, or is not valid yet, so that no client accepts it."""
    own, *above = load_certificates(pem)
    return missing_issuer([own, *filter(is_valid, above)], filter(is_valid, load_certificates(ca))) is not None


def _require_common_trust(before: Mapping[str, Any], after: Mapping[str, Any]) -> None:
    """Raise InvalidInput if clients that trust only the old certificates would refuse the new ones, or the other way round."""
    pairs = ((before["ca"], after["nodes"]), (after["ca"], before["nodes"]))
    if any(missing_issuer(load_certificates(next(iter(nodes.values()))), load_certificates(trusted)) for trusted, nodes in pairs):
        raise InvalidInput(
            "the certificates of this stack would come from another authority, which its clients and nodes do not trust yet, so "
            f"they would refuse each other. {guide('tls')} says how to change it step by step"
        )
