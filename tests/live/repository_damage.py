"""Calibrates the checks of backups: damages a real repository and its archive, and compares their verdicts with real restores.

The truth is what another machine can restore into a sandbox. It has no cache and no notes, and leaves none for the checks.
"""

import base64
import json
import random
import secrets
import shutil
from contextlib import contextmanager
from dataclasses import dataclass, replace
from hashlib import scrypt, sha256
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305

from tests.live.harness import deployed_stack, engine
from tests.live.ledger import fill
from tests.waiting import wait_until
from topologies.backup.docker_objects import LABEL
from topologies.backup.job.protocol import Show, StoreSecret
from topologies.backup.job.run_job import run_job
from topologies.backup.point_in_time.extract_moment import extracted_moment
from topologies.backup.restore.by_copy import copy_into_closed_stack
from topologies.backup.restore.into_running_stack import restore
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.stack_backups import StackBackups
from topologies.errors import ExitCode, ToolkitError
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import node_client
from topologies.throwaway.stack import throwaway_stack

SMALL = {"topology": "standalone", "memory": {"maxmemory": "64mb"}}
ONLY_THE_LAST = {"last": 1, "daily": 0, "weekly": 0, "monthly": 0}
BACKUPS, ARCHIVE = ".", "point-in-time"
FOLDERS = ("data", "index", "snapshots")
HARMS = ("missing", "cut short", "changed", "an older file", "an older folder")
DAMAGES = (
    *((kind, harm) for kind in FOLDERS for harm in HARMS),
    *((kind, harm) for kind in ("config", "keys") for harm in HARMS[:3]),
    ("everything", "an older folder"),
)
"""Each kind of file with each harm. A repository has only one config and one key, so there are no older ones."""


@dataclass(frozen=True)
class Truth:
    """What a restore brings back exactly."""

    newest: bool
    older: bool
    moment: bool


class Calibration:
    """A stack with two backups and an archive. Its retention keeps only the newest backup, which is verified."""

    def __init__(self, stack, repository, target):
        self.stack = stack
        self.repository = repository
        self.target = target
        self.access = stack.access()
        self.agent = stack.container("backup-agent")
        self.older_copy = repository.with_name("older")
        self.sound_copy = repository.with_name("sound")

        self._write("a")
        self.password = self._in_agent("cat", "/backup/password")
        self._use_cheap_key(ARCHIVE)
        self.older_data = self._data_of(self.access)
        self.older = self._back_up()
        self._use_cheap_key(BACKUPS)
        self._copy_to(self.older_copy)
        self._write("b")
        self.second = self._write("c")
        self.newest_data = self._data_of(self.access)
        self.newest = self._back_up()
        stack.script("backup", "verify").ok()
        self._copy_to(self.sound_copy)
        self._in_agent("cp", "/backup/status.json", "/backup/status.sound")

    def play(self, seed, damages):
        """Do `damages`, a kind and a harm by repository, and assert that the verdicts hold. The seed chooses the files."""
        chance = random.Random(seed)  # noqa: S311 - a seed repeats it
        for place, (kind, harm) in damages.items():
            print(f"seed {seed}: {self._damage(chance, place, kind, harm)}")
        with self._other_machine() as elsewhere:
            truth = Truth(
                newest=self._restores(elsewhere, "latest", self.newest_data),
                older=self._restores(elsewhere, self.older, self.older_data),
                moment=self._restores_moment(elsewhere),
            )
        print(truth)
        prunes_first = chance.random() < 0.5 and truth.older and not truth.newest
        if prunes_first:
            self._assert_prune_keeps(truth)
        verified = self.stack.script("backup", "verify")
        failed = self.failed_checks()
        if not (truth.newest and truth.older):
            assert verified.code != ExitCode.OK or failed - {"archive"}, verified.told()
        if not truth.moment:
            assert "archive" in failed
        if truth != Truth(True, True, True):
            self.stack.script("status").failed(ExitCode.MISSED).says("backup")
        if not prunes_first:
            self._assert_prune_keeps(truth)
        return truth

    def failed_checks(self):
        """The failed checks of `backup check --read-data`. The key is not exported, which is no damage."""
        result = self.stack.script("backup", "check", "--read-data", "--json")
        assert result.output, result.told()
        failed = {check["name"]: check["text"] for check in json.loads(result.output) if not check["ok"]}
        failed.pop("key", None)
        print(failed)
        return failed.keys()

    def assert_green(self):
        assert not self.failed_checks()
        self.stack.script("status").ok()

    def undo(self):
        self.agent.stop()
        for path in self.repository.iterdir():
            _remove(path)
        shutil.copytree(self.sound_copy, self.repository, dirs_exist_ok=True)
        self.agent.start()
        self._in_agent("cp", "/backup/status.sound", "/backup/status.json")
        self._await_archive(self._second())

    def _assert_prune_keeps(self, truth):
        pruned = self.stack.script("backup", "prune")
        assert "Traceback" not in pruned.text, pruned.told()
        with self._other_machine() as elsewhere:
            if truth.newest:
                assert self._restores(elsewhere, self.newest, self.newest_data), pruned.told()
            elif truth.older:
                assert self._restores(elsewhere, self.older, self.older_data), pruned.told()

    def _damage(self, chance, place, kind, harm):
        root, older_root = self.repository / place, self.older_copy / place
        if harm == "an older folder":
            for folder in FOLDERS if kind == "everything" else (kind,):
                shutil.rmtree(root / folder)
                shutil.copytree(older_root / folder, root / folder)
            return f"{place}/{kind} is {harm}"
        files = sorted(_files(self.sound_copy / place / kind), key=lambda file: file.stat().st_mtime_ns)
        number = chance.randrange(1 if harm == "an older file" else 0, len(files))
        content = files[number].read_bytes()
        file = self.repository / files[number].relative_to(self.sound_copy)
        file.unlink()
        offset = chance.randrange(len(content))
        if harm == "cut short":
            file.write_bytes(content[:offset])
        elif harm == "changed":
            file.write_bytes(content[:offset] + bytes([content[offset] ^ 1]) + content[offset + 1 :])
        elif harm == "an older file":
            file.write_bytes(chance.choice(files[:number]).read_bytes())
        return f"file {number + 1} of {len(files)} in {place}/{kind} is {harm}"

    @contextmanager
    def _other_machine(self):
        home = engine().volumes.create(f"t-home-{secrets.token_hex(4)}", labels={LABEL: self.stack.name})
        settings = self.access.inventory.declared.backup
        backups = StackBackups(self.stack.name, settings, home=home.name, configured_owner=self.stack.owner)
        run_job(replace(backups, uses_repository=False), StoreSecret("password", self.password))
        try:
            yield backups
        finally:
            self.stack.remove_volume(home.name)

    def _restores(self, backups, name, data):
        try:
            manifest = run_job(backups, Show(name))
            restore(backups, self.target, manifest, lambda _: None, options=RestoreOptions(replace=True))
        except ToolkitError as error:
            print(f"restore of {name}: {error!s}")
            return False
        return self._data_of(self.target) == data

    def _restores_moment(self, backups):
        try:
            with extracted_moment(backups, self.second, lambda _: None) as (_, contents):
                copy_into_closed_stack(self.target, contents, True, f"moment-{self.second}")
        except ToolkitError as error:
            print(f"restore of second {self.second}: {error!s}")
            return False
        return self._data_of(self.target) == self.newest_data

    def _data_of(self, access):
        with application_client(access, user="admin") as client:
            keys = sorted(client.scan_iter(count=1000))
            return dict(zip(keys, client.mget(keys), strict=True)) if keys else {}

    def _second(self):
        with node_client(self.access, self.access.inventory.data_nodes[0]) as client:
            return int(client.time()[0])

    def _write(self, prefix):
        """Write keys, and return a second that has them once it is archived. They get a segment of their own."""
        fill(self.access, prefix, 300)
        second = self._second()
        self._await_archive(second)
        return second

    def _await_archive(self, second):
        def missing():
            with application_client(self.access) as client:
                client.set("tick", 1)  # an idle archive advances only twice a minute
            code, text = self.agent.exec_run(["cat", "/backup/archive.json"])
            noted = json.loads(text) if code == 0 else {}
            return "" if noted.get("restorable") and noted["restorable"][1] >= second else str(noted)

        wait_until(f"second {second} in the archive", missing, 120)

    def _back_up(self):
        return json.loads(self.stack.script("backup", "create", "--no-digest", "--json").ok().output)["id"]

    def _copy_to(self, copy):
        self.agent.pause()
        try:
            shutil.copytree(self.repository, copy, ignore=lambda folder, names: names if folder.endswith("locks") else ())
        finally:
            self.agent.unpause()

    def _in_agent(self, *command):
        code, output = self.agent.exec_run(list(command))
        assert code == 0, output
        return output.decode()

    def _use_cheap_key(self, place):
        """Replace the key file with one that takes no time to open. restic spends half a second on its own at each start."""
        location = ("--repo", f"/repository/{place}", "--password-file", "/backup/password")
        master = self._in_agent("restic", *location, "--no-cache", "--no-lock", "--quiet", "cat", "masterkey")
        (former,) = _files(self.repository / place / "keys")
        content = _key_file(json.loads(former.read_text()), self.password, master)
        former.with_name(sha256(content).hexdigest()).write_bytes(content)
        former.unlink()


def _key_file(former, password, master_key):
    """See "Keys, Encryption and MAC" in restic's references."""
    salt, nonce = secrets.token_bytes(64), secrets.token_bytes(16)
    cost = {"N": 1024, "r": 8, "p": 1}
    derived = scrypt(password.encode(), salt=salt, n=cost["N"], r=cost["r"], p=cost["p"], dklen=64)
    encrypted = Cipher(algorithms.AES(derived[:32]), modes.CTR(nonce)).encryptor().update(master_key.encode())
    mask = Cipher(algorithms.AES(derived[32:48]), modes.CTR(nonce)).encryptor().update(bytes(16))
    data = nonce + encrypted + Poly1305.generate_tag(derived[48:] + mask, encrypted)
    return json.dumps(
        {**former, **cost, "salt": base64.b64encode(salt).decode(), "data": base64.b64encode(data).decode()}
    ).encode()


def _files(path):
    return [path] if path.is_file() else [file for file in path.rglob("*") if file.is_file() and "-tmp-" not in file.name]


def _remove(path):
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink()


@contextmanager
def calibration(folder: Path, config):
    repository = folder / "repository"
    repository.mkdir()
    objectives = {"lag_seconds": 600}  # so that only the checks turn `status` red
    backup = {"repository": str(repository), "point_in_time": True, "retention": ONLY_THE_LAST, "objectives": objectives}
    backup["schedule"] = "never"
    with deployed_stack("damage", {**SMALL, "backup": backup}, folder, config) as stack, throwaway_stack(SMALL) as target:
        yield Calibration(stack, repository, target.access)
