"""Collect a cluster's secrets, and the files and processes in which ``tests.leak_search`` looks for them."""

import io
import json
import os
import re
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from tests.e2e.support.rehearsal import Rehearsal, first_json
from tests.leak_search import ANY_PRIVATE_KEY, fragments

SIGNATURE = "4dabf18193072939515e22adb298388d"
"""The key that marks a secret in an exported state."""
CONFIDENTIAL = frozenset(
    {"key", "privateKey", "secret", "token", "password", "client-key-data", "clientKey", "bootstrapToken"}
)
"""Keys with confidential values in a machine config, a kubeconfig or a talosconfig."""
PUBLIC = ("cert", "crt", "caCertificate", "clientCertificate")
"""Keys of certificates, which are marked as secret only because they are stored with their private keys."""
MACHINE_FOLDERS = frozenset({"machines", "bmc", "kubeadm"})
"""Folders with the simulated disks and BMCs, which hold keys and accounts, and with the files of kubeadm."""
CREDENTIAL_FILES = frozenset({"kubeconfig", "talosconfig", "passphrase", "factory.pem"})
"""Files of a lab that exist to hold a credential. They have mode 0600."""
PROGRAM = b"pulumi-language-python-exec"
PROGRAM_CONFIG = re.compile(rb"PULUMI_CONFIG=[^\0]*\0")
"""The variable in which the language host passes plaintext secrets. Only the program's process may have it."""
SCAN_INTERVAL, SLOW_SCAN_INTERVAL, NEW_PROCESS_AGE = 0.02, 0.5, 5.0  # seconds
"""New processes are read in every scan, because wrappers exec soon after they start. Older ones are read less often."""


def secrets_of(rehearsal: Rehearsal) -> dict[bytes, str]:
    """Return every fragment of every secret of a deployed stack, mapped to the secret's name."""
    secrets: dict[bytes, str] = {}
    exported = first_json(rehearsal.pulumi("stack", "export", "--show-secrets"))
    for name, value in _state_secrets(exported, ""):
        for location, text in _confidential(value, name):
            secrets |= dict.fromkeys(fragments(text), location)
    config = first_json(rehearsal.pulumi("config", "--show-secrets", "--json"))
    for name, entry in config.items():
        if entry.get("secret"):
            for location, text in _confidential(entry["value"], name):
                secrets |= dict.fromkeys(fragments(text), location)
    secrets |= dict.fromkeys(fragments(rehearsal.run.passphrase.read_text()), "the passphrase of the state")
    return secrets | ANY_PRIVATE_KEY


def leftover_files(*folders: Path) -> Iterator[tuple[str, bytes]]:
    """Yield the path and content of every file, except those that are meant to hold a secret."""
    for folder in folders:
        for path in sorted(folder.rglob("*")):
            parts = path.relative_to(folder).parts
            if path.is_file() and MACHINE_FOLDERS.isdisjoint(parts) and path.name not in CREDENTIAL_FILES:
                with suppress(FileNotFoundError):
                    yield str(path.relative_to(folder)), path.read_bytes()


class ProcessWatcher:
    """A context manager that records the arguments and the environment of this process's descendants."""

    def __init__(self) -> None:
        self._locations: dict[bytes, str] = {}
        self._recorded: set[tuple[str, bytes]] = set()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def __enter__(self) -> ProcessWatcher:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def exposed(self) -> list[tuple[str, bytes]]:
        """Return the location and content of everything that was recorded."""
        return [(location, text) for text, location in list(self._locations.items())]

    def _watch(self) -> None:
        first_seen: dict[str, float] = {}
        last_full_scan, own = 0.0, str(os.getpid())
        is_descendant = cache(lambda pid: (parent := _parent_of(pid)) == own or bool(parent and is_descendant(parent)))
        while not self._stop.wait(SCAN_INTERVAL):
            now = time.monotonic()
            pids = filter(str.isdigit, os.listdir("/proc"))  # noqa: PTH208 - Path objects would take most of the time
            first_seen = {pid: first_seen.get(pid, now) for pid in pids if is_descendant(pid)}
            if now - last_full_scan > SLOW_SCAN_INTERVAL:
                last_full_scan = now
            for pid, start in first_seen.items():
                if last_full_scan == now or now - start < NEW_PROCESS_AGE:
                    with suppress(OSError):  # The process has exited or belongs to another user.
                        self._record(pid)

    def _record(self, pid: str) -> None:
        arguments = _read_process(pid, "cmdline")
        if (pid, arguments) in self._recorded:
            return
        self._recorded.add((pid, arguments))
        name = arguments.partition(b"\0")[0].decode(errors="replace")
        self._locations[arguments] = f"the arguments of {name}"
        environment = _read_process(pid, "environ")
        # The language host's child may exec the program between the two reads.
        if PROGRAM in arguments + _read_process(pid, "cmdline"):
            environment = PROGRAM_CONFIG.sub(b"", environment)
        self._locations[environment] = f"the environment of {name}"


def _parent_of(pid: str) -> str | None:
    """Return None if there is no such process."""
    with suppress(OSError, IndexError):
        return _read_process(pid, "stat").rpartition(b")")[2].split()[1].decode()
    return None


def _read_process(pid: str, part: str) -> bytes:
    with io.FileIO(f"/proc/{pid}/{part}") as file:
        return file.readall()


def _state_secrets(value: Any, name: str) -> Iterator[tuple[str, Any]]:
    """Yield the name and value of everything that an exported state marks as secret."""
    if isinstance(value, dict) and SIGNATURE in value:
        if not name.endswith(PUBLIC):
            yield name, json.loads(value["plaintext"])
    elif isinstance(value, dict):
        prefix = str(value.get("urn", name)).rpartition("::")[2]
        for key, inner in value.items():
            yield from _state_secrets(inner, f"{prefix}.{key}" if prefix else key)
    elif isinstance(value, list):
        for inner in value:
            yield from _state_secrets(inner, name)


def _confidential(value: Any, name: str) -> Iterator[tuple[str, str]]:
    """Yield the confidential strings in a secret. For a YAML document, these are the values of confidential keys."""
    if isinstance(value, str) and "\n" in value and "PRIVATE KEY" not in value[:60]:
        for document in yaml.safe_load_all(value):
            yield from _confidential_keys(document, name)
    elif isinstance(value, str):
        yield name, value
    elif isinstance(value, dict):
        for key, inner in value.items():
            if key not in PUBLIC:
                yield from _confidential(inner, f"{name}.{key}")
    elif isinstance(value, list):
        for inner in value:
            yield from _confidential(inner, name)


def _confidential_keys(value: Any, name: str) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict):
        for key, inner in value.items():
            if isinstance(inner, str) and (key in CONFIDENTIAL or str(key).endswith(("Secret", "Token"))):
                yield f"{name}: {key}", inner
            else:
                yield from _confidential_keys(inner, f"{name}: {key}")
    elif isinstance(value, list):
        for inner in value:
            yield from _confidential_keys(inner, name)
