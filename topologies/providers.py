"""Pulumi's dynamic providers: passwords, certificates, files, gates, convergence, restore and monitoring.

Every stack's state refers to these classes, so their names and this module's path must not change. Imports are lazy because the
Pulumi program loads this module too, and rarely needs the Redis client.
"""

import atexit
import gc
import importlib
import json
import threading
from pathlib import Path
from typing import Any

from pulumi.dynamic import CheckFailure, CheckResult, CreateResult, DiffResult, ReadResult, ResourceProvider, UpdateResult

from topologies.errors import CheckFailed, InvalidInput
from topologies.remedies import Message
from topologies.stack.consent import has_consent, with_consent
from topologies.stack.earlier_releases import completed
from topologies.stack.other_state import of_former_name
from topologies.stack.pulumi_cli.failure_log import record
from topologies.stack.pulumi_cli.provider_errors import use_plain_errors
lazy from topologies.backup.lasting_volumes import keep_volumes, remove_keeper
lazy from topologies.backup.restore.into_new_stack import close_new_nodes, restore_new_stack
lazy from topologies.docker.engine.agent_engine import agent_elsewhere
lazy from topologies.docker.state.state_guard import StateGuard, answering_engines
lazy from topologies.docker.volumes.copy_to_volume import copy_to_volume
lazy from topologies.docker.volumes.left_volumes import mark_left_volumes
lazy from topologies.events.command_notes import note_plain_destroy, note_plain_update
lazy from topologies.health.gather import describe_drift, needs_convergence
lazy from topologies.health.observing.observation import observe_stack
lazy from topologies.monitoring.shared_container import is_watched, join, leave
lazy from topologies.operations.converge.address_changes import address_changes
lazy from topologies.operations.converge.hand_back import hand_back, node_to_publish, sole_primary
lazy from topologies.operations.converge.leaving_nodes import Change
lazy from topologies.operations.converge.replacement_gate import await_turn
lazy from topologies.operations.converge.scaling import reshape
lazy from topologies.operations.converge.shard_ids import complete_shard_lists
lazy from topologies.operations.converge.standby_links import has_outdated_link
lazy from topologies.operations.converge.temporary_replicas import (
    Surge,
    remove_leftover_replicas,
    remove_temporary_replicas,
    with_temporary_replicas,
)
lazy from topologies.operations.converge.without_hosts import converge_without
lazy from topologies.operations.rotation.revocations import announce_revocations
lazy from topologies.security.bus_certificate import bus_certificate
lazy from topologies.security.node_certificates import has_changed as have_certificates_changed
lazy from topologies.security.node_certificates import renewed
lazy from topologies.security.password_generations import has_changed as have_passwords_changed
lazy from topologies.security.password_generations import outputs_for
lazy from topologies.spec.checks.standby import can_be_site
lazy from topologies.spec.host_names import LOCAL_HOST
lazy from topologies.stack.absent_hosts import forgotten_hosts
lazy from topologies.stack.deployed_settings import Deployed, of_credentials, refusal
lazy from topologies.stack.inventory import Access, Credentials, Inventory, NodeEntry
lazy from topologies.stack.kept import keep
lazy from topologies.stack.pulumi_cli.parent_process import end_with_parent
lazy from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
lazy from topologies.stack.pulumi_cli.workspace import Workspace
lazy from topologies.stack.stack_config import StackConfig
lazy from topologies.util.progress import Report

_not_in_state: dict[str, Any] = {}
"""Inputs kept out of Pulumi's state, keyed by a value that is in it. They last for one Pulumi run."""


class _Provider(ResourceProvider):
    def configure(self, _req: object) -> None:
        """Pulumi calls this once, in the process that runs the providers."""
        use_plain_errors(self)
        gc.set_threshold(200_000)  # with the default, garbage collection takes a sixth of the import time


class CredentialsProvider(_Provider):
    """Passwords by user; see `security/password_generations.py`. New users get a password, the others keep theirs.

    Inputs: `users`, and `rotation` with the generation and phase of each rotated password. A new resource starts from `kept`
    (secret), the outputs of the destroyed one. `spec` and `generation` are only stored. `own` and `given` (secret) describe the
    passwords that the user has chosen.

    `check` also rejects unsafe updates: a change of `stack` or `docker_hosts` that would leave the data behind, an `agent_engine`
    that would start a second backup agent, and `settings` that would undo what another clone has deployed.
    """

    def check(self, _olds: dict[str, Any], _news: dict[str, Any]) -> CheckResult:
        looks = {"docker_hosts": _moved, "stack": _renamed, "agent_engine": _agent_elsewhere} if _olds else {}
        reasons = {name: look(_olds, _news) for name, look in looks.items()}
        # Without the name of the input, Pulumi does not print its value.
        reasons[""] = _outdated(_olds, _news) if _olds and "settings" in _news else None
        failures = []
        for name, reason in reasons.items():
            if reason:
                record(InvalidInput(reason))
                failures.append(CheckFailure(name, str(reason)))
        threading.Thread(target=_load_early, args=[not _olds], daemon=True).start()
        return CheckResult(_news, failures)

    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(id_="credentials", outs=outputs_for(props, _kept(props)))

    def diff(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> DiffResult:
        return DiffResult(changes=have_passwords_changed(_news, completed(_olds)))

    def update(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> UpdateResult:
        return UpdateResult(outs=outputs_for(_news, completed(_olds)))


def _load_early(is_new: bool) -> None:
    """Preload the modules of later resources while Docker is busy. An existing stack may need only those of its checks."""
    atexit.register(gc.freeze)  # skips the collection at exit, for which Pulumi would wait
    of_new_stack = ("topologies.docker.volumes.copy_to_volume", "topologies.operations.converge.scaling")
    for module in of_new_stack if is_new else ("topologies.health.gather",):
        importlib.import_module(module)


def _kept(props: dict[str, Any]) -> dict[str, Any]:
    """Outputs from before the stack went down; see `stack/kept.py`."""
    return completed(json.loads(props.get("kept") or "{}"))


def _home(name: str | None) -> PulumiStack:
    return PulumiStack(name, Workspace(Path.cwd()))


def _outdated(olds: dict[str, Any], news: dict[str, Any]) -> str | Message | None:
    """Why the settings of this clone must not be deployed."""
    if olds.get("settings") == news["settings"]:  # all other resources wait for this check, and its imports are slow
        return None
    local = Deployed.model_validate_json(news["settings"]).values
    return refusal(StackConfig(news["stack"], Path.cwd()), local, of_credentials(_home(news["stack"]), olds))


def _moved(olds: dict[str, Any], news: dict[str, Any]) -> str | None:
    """The error for a change between one engine and several hosts, which use different networks; otherwise None."""
    if bool(olds.get("docker_hosts")) == bool(news.get("docker_hosts")):
        return None
    return (
        "a stack cannot change between one Docker engine and several hosts in place: give the new one another name, and copy the "
        "data"
    )


def _renamed(olds: dict[str, Any], news: dict[str, Any]) -> str | None:
    """The error for a renamed stack; otherwise None. Stacks of earlier releases have no recorded name until their next update."""
    before, now = olds.get("stack"), news.get("stack")
    if before is None or before == now:
        return None
    return of_former_name(before, str(now))


def _agent_elsewhere(olds: dict[str, Any], news: dict[str, Any]) -> str | Message | None:
    """Why this machine cannot have the backup agent."""
    if olds.get("agent_engine") == news.get("agent_engine"):
        return None
    return agent_elsewhere(news.get("stack", ""), olds.get("agent_engine"), news.get("agent_engine"), forgotten_hosts())


class CertificatesProvider(_Provider):
    """The stack's certificate authority and a certificate for each node; see `security/node_certificates.py`."""

    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(id_="certificates", outs=renewed(props, _kept(props)))

    def diff(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> DiffResult:
        return DiffResult(changes=have_certificates_changed(_news, completed(_olds)))

    def update(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> UpdateResult:
        return UpdateResult(outs=renewed(_news, completed(_olds)))


class BusCertificateProvider(_Provider):
    """The certificate on the bus of a cluster without `tls`; see `security/bus_certificate.py`. Inputs: `stack`, `rotation`."""

    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(id_=f"bus-certificate-{props['stack']}", outs=_bus_certificate(props, {}))

    def diff(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> DiffResult:
        if not _news.get("rotation"):  # spares every `up` the import of `cryptography`
            return DiffResult(changes=False)
        return DiffResult(changes=_bus_certificate(_news, _olds)["file"] != _olds["file"])

    def update(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> UpdateResult:
        return UpdateResult(outs=_bus_certificate(_news, _olds))


def _bus_certificate(props: dict[str, Any], known: dict[str, Any]) -> dict[str, Any]:
    return bus_certificate(props.get("rotation"), known)


class FilesProvider(_Provider):
    """Copies the configuration files to their volume; see `provision/resources/config_volume.py`.

    Inputs: `files` (secret), texts by path, and their `digest`; the `stack`, the `volume` and an `image`. The `carrier` is a
    container on the volume, which is made again after the volume was lost. `engine` is the address of a Docker host of the spec.
    `inventory_json` is only stored. Of the files, Pulumi's state keeps the digest alone: every node's file names all others, and
    Pulumi writes its state after every step.
    """

    def check(self, _olds: dict[str, Any], _news: dict[str, Any]) -> CheckResult:
        if "files" in _news:
            _not_in_state[_news["digest"]] = _news["files"]
        return CheckResult({name: value for name, value in _news.items() if name != "files"}, [])

    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(id_="files", outs=_copied(props))

    def diff(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> DiffResult:
        return DiffResult(changes=any(_olds[name] != _news[name] for name in ("carrier", "digest")))

    def update(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> UpdateResult:
        return UpdateResult(outs=_copied(_news))


def _copied(props: dict[str, Any]) -> dict[str, Any]:
    files = _not_in_state[props["digest"]]
    copy_to_volume(props["stack"], props["volume"], props["image"], files, props.get("engine", LOCAL_HOST))
    return {name: props[name] for name in ("carrier", "digest")}


class ConvergenceProvider(_Provider):
    """Brings the servers to the declared state; see `converge.py` and `scaling.py` in `operations/converge`.

    It runs when one of these inputs changes: `inventory`, `credentials` (secret), or `revisions` (node container ids and a
    digest of their files). `standing` describes what exists but is not planned: `leaving` nodes, the number of `shards` that the
    last update aimed for, temporary replicas (`surge`), Docker hosts that do not answer (`absent`), data that a `down` has
    kept (`was_down`), and the `published` primary of a plain replication. A refresh stores differences from the declared state as
    `drift`, and the next update corrects them. It is deleted first, and then writes what the stack keeps to the tags of its
    `pulumi_stack`.
    """

    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(id_=f"converged-{props['inventory']['stack']}", outs=_converged({}, props))

    def diff(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> DiffResult:
        watched = ("inventory", "credentials", "revisions", "pulumi_stack")
        changed = any(_olds.get(name) != _news.get(name) for name in watched) or bool((_olds.get("standing") or {}).get("absent"))
        changed = changed or has_consent(_news["inventory"]["stack"])
        changed = changed or (_has_old_passwords(_news) and not _olds.get("has_revocations"))  # deployed by an earlier release
        return DiffResult(changes=changed or bool(_olds.get("drift")) or _is_unfinished(_news) or _has_problems(_news))

    def update(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> UpdateResult:
        named = {**_olds, "pulumi_stack": _news.get("pulumi_stack")}
        if named["pulumi_stack"] != _olds.get("pulumi_stack") and not self.diff(_id, named, _news).changes:
            return UpdateResult(outs=named)  # the first update after an earlier release leaves the servers alone
        return UpdateResult(outs=_converged(_olds, _news))

    def delete(self, _id: str, _props: dict[str, Any]) -> None:
        home, inventory = _home(_props.get("pulumi_stack")), Inventory.model_validate(_props["inventory"])
        note_plain_destroy(inventory)
        if home.name and home.is_callable:  # else the next `up` warns of its new passwords
            guard = StateGuard(home, inventory.stack, inventory.owner, answering_engines(inventory.declared.hosts))
            guard.require_current()
            keep(home, only=inventory.stack)
            guard.save_beside_data()
        remove_leftover_replicas(inventory)
        remove_keeper(inventory.stack, lambda line: print(line, flush=True))

    def read(self, id_: str, props: dict[str, Any]) -> ReadResult:
        known = {name: value for name, value in props.items() if name != "drift"}
        found = describe_drift(_access(props))
        return ReadResult(id_, {**known, "drift": list(found)} if found else known)


class PrimaryProvider(_Provider):
    """Tracks the `node` that the URL of a plain replication points to; see `operations/converge/hand_back.py`.

    Inputs: `stack` (secret), JSON with `inventory` and `credentials`; the names of the data `nodes`, and the ids of their
    `containers`. A primary hands over when its container is replaced, and the convergence gives it its role back. Only if that
    fails does this resource change. Other changes of primary are left alone: a switchover publishes its own result
    (`provision/lifecycle/publishing.py`).
    """

    def check(self, _olds: dict[str, Any], _news: dict[str, Any]) -> CheckResult:
        return CheckResult({**_news, "has_new_containers": _olds.get("containers") != _news["containers"]}, [])

    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(id_="primary", outs=_published(None, props))

    def diff(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> DiffResult:
        if _olds["node"] not in _news["nodes"]:
            return DiffResult(changes=True)
        # A preview does not know new ids. It shows no change, because the node stays the same.
        is_known = all(isinstance(value, str) for value in (_news["stack"], _news["containers"]))
        return DiffResult(changes=is_known and _news["has_new_containers"] and _has_other_primary(_olds["node"], _news))

    def update(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> UpdateResult:
        return UpdateResult(outs=_published(_olds["node"], _news))


def _has_other_primary(node: str, props: dict[str, Any]) -> bool:
    return sole_primary(observe_stack(_access(json.loads(props["stack"])))) != node


def _published(before: str | None, props: dict[str, Any]) -> dict[str, Any]:
    return {"node": node_to_publish(_access(json.loads(props["stack"])), before, lambda line: print(line, flush=True))}


class ClosingProvider(_Provider):
    """Closes the nodes of a new stack to applications, before they start, until the restoration has ended.

    Inputs: `volumes` of the data nodes (none when the stack existed before), their `image`, `source` (the spec's `restore_from`);
    and `engines`, the addresses of their Docker hosts by volume, when the spec has hosts.
    """

    def create(self, props: dict[str, Any]) -> CreateResult:
        engines = props.get("engines") or {}
        close_new_nodes(props["image"], {volume: engines.get(volume, LOCAL_HOST) for volume in props["volumes"]}, props["source"])
        return CreateResult(id_="closed", outs=props)

    def diff(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> DiffResult:
        return DiffResult(changes=False)


class RestorationProvider(_Provider):
    """Restores a backup into a new stack, once. See `backup/restore/into_new_stack.py`.

    Inputs: `inventory`, `credentials` (secret) of the new stack, `source` (the spec's `restore_from`).
    """

    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(id_=f"restored-{props['inventory']['stack']}", outs={**props, "outcome": _restored(props)})

    def diff(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> DiffResult:
        return DiffResult(changes=False)


class MonitoringProvider(_Provider):
    """Registers the stack for monitoring; see `monitoring/shared_container.py`.

    Inputs: `stack`, and `registration` (secret), the JSON that the monitoring container needs.
    """

    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(id_=f"monitored-{props['stack']}", outs=_monitored(props))

    def diff(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> DiffResult:
        return DiffResult(changes=_olds["registration"] != _news["registration"] or not is_watched(_news["stack"]))

    def update(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> UpdateResult:
        return UpdateResult(outs=_monitored(_news))

    def delete(self, _id: str, _props: dict[str, Any]) -> None:
        leave(_props["stack"])


def _monitored(props: dict[str, Any]) -> dict[str, Any]:
    join(props["stack"], props["registration"])
    return props


def _restored(props: dict[str, Any]) -> str:
    end_with_parent()
    access = Access(inventory=Inventory.model_validate(props["inventory"]), credentials=Credentials.of(props["credentials"]))
    return restore_new_stack(access, props["source"], report=lambda line: print(line, flush=True))


def _has_problems(props: dict[str, Any]) -> bool:
    """Whether something is wrong with the running stack, which an update has to repair even if nothing else changes."""
    access = _access(props)
    if needs_convergence(access):
        return True
    if not can_be_site(access.inventory.declared):
        return False
    return has_outdated_link(access)


def _has_old_passwords(props: dict[str, Any]) -> bool:
    logins = props["inventory"].get("logins") or {}
    return any(login.get("expires") or login.get("retired") for login in logins.values())


def _is_unfinished(props: dict[str, Any]) -> bool:
    """Whether the stack still has another shape, because of this change or an interrupted one."""
    standing = props.get("standing") or {}
    return bool(standing.get("leaving")) or standing.get("shards") not in (None, _shards(props))


def _shards(props: dict[str, Any]) -> int | None:
    """The number of shards of a cluster; None for other topologies and for a new stack."""
    cluster = props.get("inventory", {}).get("cluster")
    return int(cluster["shards"]) if cluster else None


def change_of(olds: dict[str, Any], news: dict[str, Any]) -> Change:
    """Derive the Change from the old and new inputs, including one that an interrupted update left unfinished."""
    standing = news.get("standing") or {}
    return Change(
        leaving=tuple(NodeEntry.model_validate(entry) for entry in standing.get("leaving", ())),
        rebalance=any(count not in (None, _shards(news)) for count in (standing.get("shards"), _shards(olds))),
        accept_loss=bool(with_consent(news["inventory"])["spec"].get("change", {}).get("accept_loss")),
        is_other_trust=has_other_trust(olds, news["inventory"].get("ca", "")),
        was_up=bool(olds or standing.get("was_down")),
    )


def has_other_trust(outputs: dict[str, Any], ca: str) -> bool:
    """Whether the sentinels trust other certificates than `ca`, by the `outputs` of the last convergence."""
    return _trusted_by_sentinels(outputs) not in ("", ca)


def _trusted_by_sentinels(props: dict[str, Any]) -> str:
    """The certificates that sentinels trust since the last update; empty without TLS.

    They read them when they start, and none is restarted while Docker hosts do not answer.
    """
    return str(props.get("trusted_by_sentinels") or props.get("inventory", {}).get("ca", ""))


class GateProvider(_Provider):
    """Waits until a node's container can be replaced without harm to the stack; see `operations/converge/replacement_gate.py`.

    It runs when `is_due`: the program has found that the `container` of the `node` must be replaced. A due gate also gets `stack`
    (secret), JSON with `inventory`, `credentials`, the temporary replicas that join before (`surge`) with their `image`, nodes
    that are `leaving`, and `absent` Docker hosts; `moves` when the container is made again on another host. `stack` is not kept
    in Pulumi's state, which would grow with the square of the number of nodes. For the same reason only the first gate gets it:
    `stack_of` is the container of a gate that has the same.
    """

    def check(self, _olds: dict[str, Any], _news: dict[str, Any]) -> CheckResult:
        kept = {name: _news[name] for name in ("node", "container")}
        known = {name: value for name, value in _news.items() if name not in kept}
        if "stack_of" in known:
            known["stack"] = _not_in_state.get(known["stack_of"], {}).get("stack")
        _not_in_state[_news["container"]] = known
        return CheckResult(kept, [])

    def create(self, props: dict[str, Any]) -> CreateResult:
        if _is_due(props):
            _pass_gate(props)
        return CreateResult(id_=f"gate-{props['node']}", outs=props)

    def diff(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> DiffResult:
        return DiffResult(changes=_is_due(_news))

    def update(self, _id: str, _olds: dict[str, Any], _news: dict[str, Any]) -> UpdateResult:
        _pass_gate(_news)
        return UpdateResult(outs=_news)


def _is_due(gate: dict[str, Any]) -> bool:
    """A refresh compares the stored inputs without checking them first. Those of 0.7 and earlier name no container."""
    return bool(_not_in_state.get(gate.get("container", ""), {}).get("is_due"))


def _pass_gate(gate: dict[str, Any]) -> None:
    end_with_parent()
    name, known = gate["node"], _not_in_state.get(gate["container"], {})
    if not known.get("stack"):
        raise CheckFailed(f"{name} is replaced only in an update of the whole stack; run `pulumi up` without --target")
    stack = json.loads(known["stack"])
    if hosts := stack.get("absent"):
        raise CheckFailed(f"{name} is replaced only while all hosts answer: undo the change, or wait for {' and '.join(hosts)}")
    leaving = [NodeEntry.model_validate(node) for node in stack.get("leaving", ())]
    moves, surge = bool(stack.get("moves")), _surge(stack)
    await_turn(_access(stack), name, lambda line: print(line, flush=True), surge, moves, leaving)


def _surge(props: dict[str, Any]) -> Surge | None:
    nodes = tuple(NodeEntry.model_validate(entry) for entry in props.get("surge") or ())
    return Surge(nodes, props.get("image", "")) if nodes else None


def _access(props: dict[str, Any]) -> Access:
    inventory = Inventory.model_validate(with_consent(props["inventory"]))
    return Access(inventory=inventory, credentials=Credentials.of(props["credentials"]))


def _hand_back(olds: dict[str, Any], news: dict[str, Any], report: Report) -> None:
    """Give the published primary its role back, after it has handed over for the replacement of its container."""
    published = (news.get("standing") or {}).get("published")
    has_new_containers = olds.get("revisions", {}).get("containers") != news["revisions"]["containers"]
    access = _access(news)
    if published and has_new_containers and access.inventory.published_primary:
        hand_back(access, published, report)


def _converged(olds: dict[str, Any], news: dict[str, Any]) -> dict[str, Any]:
    def report(line: str) -> None:
        print(line, flush=True)

    end_with_parent()
    access, kept = _access(news), dict[str, Any]()
    keep_volumes(access.inventory.stack, access.inventory.declared.backup, report)
    if absent := (news.get("standing") or {}).get("absent"):
        result = converge_without(access, absent, report)
        kept = {"trusted_by_sentinels": _trusted_by_sentinels(olds)}
    else:
        change = with_temporary_replicas(access.inventory, change_of(olds, news), _surge(news.get("standing") or {}))
        result = reshape(access, change, report)
        remove_temporary_replicas(access.inventory, change.leaving, report)
        complete_shard_lists(access, str(olds.get("version") or "").split(), report)
        mark_left_volumes(access.inventory)
        _hand_back(olds, news, report)
    if _has_old_passwords(news) or olds.get("has_revocations"):
        announce_revocations(access, absent or ())
        kept["has_revocations"] = _has_old_passwords(news)
    for line in address_changes(Inventory.model_validate(olds["inventory"]), access.inventory) if olds else ():
        report(f"warning: {line}")
    note_plain_update(Inventory.model_validate(olds["inventory"]) if olds else None, access.inventory)
    versions = sorted({node.info.version for node in result.observation.nodes if node.info})
    return {**news, **kept, "version": " ".join(versions)}
