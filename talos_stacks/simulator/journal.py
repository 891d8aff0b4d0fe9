"""The journal: the lab's events in order, as JSON lines, with secrets redacted."""

import base64
import json
from collections.abc import Callable, Iterable
from enum import StrEnum
from pathlib import Path
from typing import IO, TypedDict, Unpack, cast

from talos_stacks.core.secrets.formats import REDACTED, redact_private_keys
from talos_stacks.core.trees import map_strings
from talos_stacks.simulator.clock import Clock

_MIN_SECRET_LENGTH = 8  # characters; anything shorter would match by chance


class JournalEvent(StrEnum):
    """What an entry reports. The values are stored, so they never change."""

    ADDRESS_LOST = "address-lost"
    APISERVER_RESTART = "apiserver-restart"
    APISERVER_UP = "apiserver-up"
    BMC_ACTION = "bmc-action"
    BMC_REQUEST = "bmc-request"
    BOOT = "boot"
    CALL = "call"
    CLOUD_CONTROLLER_FAILED = "cloud-controller-failed"
    COMPONENT_FAILED = "component-failed"
    CONFIGURATION = "configuration"
    CONFIGURATION_REFUSED = "configuration-refused"
    CONFIGURATION_TAKEN_BACK = "configuration-taken-back"
    CORDONED = "cordoned"
    DEFECT = "defect"
    DELETED = "deleted"
    DISKS_SWAPPED = "disks-swapped"
    DRAIN_FAILED = "drain-failed"
    ERASED = "erased"
    ETCD_BOOTSTRAP = "etcd-bootstrap"
    ETCD_DEFRAGMENTED = "etcd-defragmented"
    ETCD_DOWN = "etcd-down"
    ETCD_FAILED = "etcd-failed"
    ETCD_HEALTHY = "etcd-healthy"
    ETCD_LEFT = "etcd-left"
    ETCD_MEMBER_ADDED = "etcd-member-added"
    ETCD_RESTORE_FAILED = "etcd-restore-failed"
    ETCD_RESTORED = "etcd-restored"
    ETCD_SNAPSHOT_UPLOADED = "etcd-snapshot-uploaded"
    ETCD_UP = "etcd-up"
    ETCD_VOTING = "etcd-voting"
    FATAL = "fatal"
    FAULT = "fault"
    HARDWARE_ASSUMED = "hardware-assumed"
    IMAGE = "image"
    IMAGE_DELETED = "image-deleted"
    IMAGE_PULLED = "image-pulled"
    INSTALL = "install"
    INSTALL_FAILED = "install-failed"
    INSTALLED = "installed"
    INSTALLER_FAILED = "installer-failed"
    INSTALLER_STARTED = "installer-started"
    KUBELET_JOINED = "kubelet-joined"
    LEFT_OUT = "left-out"
    LOCKED = "locked"
    MAINTENANCE = "maintenance"
    MOVED = "moved"
    NODE_CORDONED = "node-cordoned"
    NODE_UNCORDONED = "node-uncordoned"
    NOTHING_TO_BOOT = "nothing-to-boot"
    PLANNED_SHUTDOWN = "planned-shutdown"
    PODS_KILLED = "pods-killed"
    PORT_DETACHED = "port-detached"
    PORT_OPENED = "port-opened"
    PORT_SHUT = "port-shut"
    POWER_OFF = "power-off"
    POWER_ON = "power-on"
    PROVEN = "proven"
    PULL_FAILED = "pull-failed"
    REBOOT = "reboot"
    REDUNDANCY = "redundancy"
    REGISTERED = "registered"
    RESET = "reset"
    RUNNING = "running"
    SCHEMATIC = "schematic"
    SCHEMATIC_REFUSED = "schematic refused"
    SERVER_STOPPED = "server-stopped"
    TURNED_BACK = "turned-back"
    UNCORDONED = "uncordoned"
    UNREACHABLE = "unreachable"
    VIOLATION = "violation"
    VIP_RELEASED = "vip-released"
    VIP_TAKEN = "vip-taken"
    VOLUME_FAILED = "volume-failed"
    WIPED = "wiped"


class Erasure(StrEnum):
    """How data was erased: the field ``what`` of an ``erased`` entry. The values are stored, so they never change."""

    DELETION = "deletion"
    DETACHMENT = "detachment"
    """A volume was removed from its VM. The lab does not keep its contents."""
    INSTALLATION = "installation"
    RESET = "reset"
    WIPE = "wipe"


class Details(TypedDict, total=False):
    """The fields of an entry that only some events have."""

    address: str
    addresses: list[str]
    beside: str
    cluster: str
    cluster_name: str
    code: str | int
    component: str
    disks: list[str]
    fault: str
    graceful: bool
    healthy: int
    hostname: str
    id: str
    image: str
    invariant: str
    ip: str
    kubeadm: bool
    labels: list[str]
    leads_to: str
    learner: bool
    lost: bool
    member: str
    method: str
    mode: str
    name: str
    objects: int
    on: bool
    pods: list[str]
    port: int | str
    ports: list[str]
    reboot: bool
    relayed: list[str]
    replicas: int
    revision: int
    role: str
    running: str
    schematic: str
    sequence: str
    serials: list[str]
    server: str
    to: str
    uuid: str
    version: str
    via: str
    volume: str
    voting: list[str]
    what: str
    why: str
    writes: bool


class Entry(Details):
    """A line of the journal. ``n`` is a sequence number, and ``at`` is in simulated seconds."""

    n: int
    at: float
    machine: str
    event: str  # a JournalEvent, unless another release wrote it


def read(path: Path) -> list[Entry]:
    """Return the entries of a journal. A missing file has none."""
    return Reader(path).read()


class Reader:
    """Reads a journal while it grows."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = 0

    def read(self) -> list[Entry]:
        """Return the entries that have been completely written since the last call."""
        try:
            with self._path.open("rb") as file:
                file.seek(self._offset)
                *lines, _ = file.read().split(b"\n")
        except FileNotFoundError:
            return []
        self._offset += sum(len(line) + 1 for line in lines)
        return [json.loads(line) for line in lines]


class Journal:
    """Appends entries to a file that only its owner can read, and notifies watchers.

    Every line is flushed immediately. Key material and values passed to ``add_secrets`` are redacted, and a
    ``violation`` entry names the event that contained them.
    """

    def __init__(self, path: Path, clock: Clock | None = None) -> None:
        self.path = path
        self.entries: list[Entry] = []
        self._clock = clock or Clock()
        self._secrets: set[str] = set()
        self._watchers: list[Callable[[Entry], None]] = []
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(mode=0o600)
        self._file: IO[str] | None = path.open("a", encoding="utf-8")

    def __enter__(self) -> Journal:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the file. Later entries are dropped, so that the shutdown is not recorded as failures."""
        if self._file:
            self._file.close()
            self._file = None

    def watch(self, watcher: Callable[[Entry], None]) -> None:
        self._watchers.append(watcher)

    def add_secrets(self, values: Iterable[str]) -> None:
        """Register secrets to redact. For base64-encoded PEM, the decoded lines are redacted too."""
        for value in values:
            for piece in (value, *_decoded_lines(value)):
                if len(piece) >= _MIN_SECRET_LENGTH:
                    self._secrets.add(piece)

    def record(self, event: JournalEvent, machine: str = "", **fields: Unpack[Details]) -> None:
        """Write an entry. A secret in it is redacted and reported as a violation."""
        entry = json.loads(json.dumps({"machine": machine, "event": event, **fields}, default=str))
        redacted = map_strings(self._redact_text, entry, keys=True)
        self._write(redacted)
        if redacted != entry:
            self.violation("secret in a log", machine, where=f"journal entry {str(event)!r}")

    def violation(self, invariant: str, machine: str = "", **fields: object) -> None:
        self._write({"machine": machine, "event": JournalEvent.VIOLATION, "invariant": invariant, **fields})

    def violations(self) -> list[Entry]:
        return [entry for entry in self.entries if entry["event"] == JournalEvent.VIOLATION]

    def events(self, event: JournalEvent, machine: str | None = None) -> list[Entry]:
        return [e for e in self.entries if e["event"] == event and machine in (None, e["machine"])]

    def _write(self, fields: dict[str, object]) -> None:
        if not self._file:
            return
        entry = cast(Entry, {"n": len(self.entries), "at": round(self._clock.now(), 3), **fields})
        self.entries.append(entry)
        self._file.write(json.dumps(entry, default=str) + "\n")
        self._file.flush()
        for watcher in self._watchers:
            watcher(entry)

    def _redact_text(self, text: str) -> str:
        if len(text) < _MIN_SECRET_LENGTH:
            return text
        for secret in self._secrets:
            if secret in text:
                text = text.replace(secret, REDACTED)
        return redact_private_keys(text)


def _decoded_lines(value: str) -> list[str]:
    try:
        text = base64.b64decode(value + "=" * (-len(value) % 4), validate=True).decode()
    except ValueError:  # It is not base64, or not text.
        return []
    return [line for line in text.splitlines() if len(line) >= 32 and not line.startswith("-----")]
