"""Typed results and enums of the Talos API."""

from dataclasses import dataclass, field
from enum import Enum

from talos_stacks.clients.talos.gen import machine_pb2
lazy from talos_stacks.machinery.releases import versions


class ApplyMode(Enum):
    """When an applied machine config takes effect. The values are those of the API."""

    REBOOT = machine_pb2.ApplyConfigurationRequest.REBOOT
    AUTO = machine_pb2.ApplyConfigurationRequest.AUTO
    NO_REBOOT = machine_pb2.ApplyConfigurationRequest.NO_REBOOT
    STAGED = machine_pb2.ApplyConfigurationRequest.STAGED
    TRY = machine_pb2.ApplyConfigurationRequest.TRY


class RebootMode(Enum):
    """How a node reboots."""

    DEFAULT = machine_pb2.RebootRequest.DEFAULT
    POWERCYCLE = machine_pb2.RebootRequest.POWERCYCLE
    FORCE = machine_pb2.RebootRequest.FORCE


class WipeMode(Enum):
    """What a reset erases."""

    ALL = machine_pb2.ResetRequest.ALL
    SYSTEM_DISK = machine_pb2.ResetRequest.SYSTEM_DISK
    USER_DISKS = machine_pb2.ResetRequest.USER_DISKS


class Stage(Enum):
    """A machine stage. The values are those of Talos's MachineStatus resource."""

    UNKNOWN = 0
    BOOTING = 1
    INSTALLING = 2
    MAINTENANCE = 3
    RUNNING = 4
    REBOOTING = 5
    SHUTTING_DOWN = 6
    RESETTING = 7
    UPGRADING = 8

    @property
    def is_going_down(self) -> bool:
        """Whether the stage ends the current boot: a reboot, shutdown, reset or upgrade is in progress."""
        return self in (Stage.REBOOTING, Stage.SHUTTING_DOWN, Stage.RESETTING, Stage.UPGRADING)


@dataclass(frozen=True)
class Version:
    """The running Talos version, with a ``tag`` such as v1.13.9 and a ``platform`` such as metal."""

    tag: str
    arch: str
    platform: str
    mode: str
    rbac: bool

    @property
    def release(self) -> versions.Version | None:
        """The release in the tag, or None if the tag names none."""
        return versions.parse_tag(self.tag)


@dataclass(frozen=True)
class ApplyResult:
    """The result of applying a machine config, or of a dry run."""

    mode: ApplyMode
    details: str
    warnings: tuple[str, ...]


@dataclass(frozen=True)
class InstallResult:
    """The installer's exit code (None if it reported none) and its last lines of output."""

    exit_code: int | None
    last_lines: tuple[str, ...]


@dataclass(frozen=True)
class Service:
    """A Talos service, such as etcd. ``healthy`` is None if its health is unknown."""

    id: str
    state: str
    healthy: bool | None
    message: str
    started: float = field(default=0.0, compare=False)
    """When Talos last started it, as Unix time on the machine's clock; 0 if its events do not reach that far back."""
    has_crashed: bool = False
    """Its process has exited since then."""

    @property
    def up(self) -> bool:
        return self.state == "Running" and self.healthy is True


@dataclass(frozen=True)
class ClusterMember:
    """A node that cluster discovery knows."""

    hostname: str
    addresses: tuple[str, ...]
    is_control_plane: bool


@dataclass(frozen=True)
class EtcdMember:
    """An entry of the etcd member list. A learner does not vote."""

    id: int
    hostname: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    is_learner: bool


@dataclass(frozen=True)
class EtcdStatus:
    """An etcd member's own status. Sizes are in bytes.

    ``leader`` is a member ID, or 0 without a leader. ``version`` is the etcd version, if the member reports it.
    """

    member_id: int
    leader: int
    raft_index: int
    raft_term: int
    raft_applied_index: int
    db_size: int
    db_size_in_use: int
    is_learner: bool
    errors: tuple[str, ...]
    version: str
    storage_version: str


class MembershipPhase(Enum):
    """How far a node has come in joining or leaving etcd. The values are those of EtcdMembershipStatus."""

    UNKNOWN = -1
    PREPARING = 0
    JOINING = 1
    LEARNER = 2
    MEMBER = 3
    LEAVING = 4
    LEFT = 5


@dataclass(frozen=True)
class EtcdMembership:
    """A node's own report of its etcd membership. ``member_id`` is hexadecimal, or empty if Talos knows none."""

    phase: MembershipPhase
    member_id: str
    error: str


@dataclass(frozen=True)
class EtcdAlarm:
    """An alarm that a member raised: NOSPACE or CORRUPT."""

    member_id: int
    kind: str


@dataclass(frozen=True)
class Disk:
    """A disk of the machine; ``size`` in bytes."""

    device_name: str
    size: int
    model: str
    serial: str
    wwid: str
    bus_path: str
    system_disk: bool
    readonly: bool


@dataclass(frozen=True)
class MachineStatus:
    """The machine stage, and the unmet readiness conditions as pairs of name and reason."""

    stage: Stage
    ready: bool
    unmet: tuple[tuple[str, str], ...]


@dataclass(frozen=True)
class ComponentImage:
    """The image of a Kubernetes component, and the version of the Talos resource that specifies it."""

    image: str
    version: str


@dataclass(frozen=True)
class Resource:
    """A COSI resource. ``changed`` is Unix time on the node's clock. ``spec`` may contain secrets."""

    id: str
    version: str
    changed: float
    spec: bytes = field(repr=False)


@dataclass(frozen=True)
class Container:
    """A container of a Kubernetes pod. ``pod`` is ``<namespace>/<name>``; ``id`` is the start of its container ID."""

    pod: str
    name: str
    id: str
    image: str
    running: bool
    pid: int = field(default=0, compare=False)

    def is_of(self, static_pod: str, name: str) -> bool:
        """Return whether it is this container of a static pod. The kubelet appends the node name to ``static_pod``."""
        return self.name == name and self.pod.startswith(f"{static_pod}-")

    @property
    def path(self) -> str:
        """The name under which Talos serves its log."""
        return f"{self.pod}:{self.name}:{self.id}"
