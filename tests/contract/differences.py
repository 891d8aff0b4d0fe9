"""The facts in which the fakes differ from the recordings, each with its reason. Any other difference fails."""

from dataclasses import dataclass
from fnmatch import fnmatchcase


@dataclass(frozen=True)
class Difference:
    """Shell patterns for the name of a recording, the name of a call and the path of a fact, and the reason."""

    recording: str
    call: str
    path: str
    reason: str

    def covers(self, recording: str, call: str, path: str) -> bool:
        """Return whether a fact that differs is this difference."""
        return all(map(fnmatchcase, (recording, call, path), (self.recording, self.call, self.path), strict=False))


_CONTAINER_MODE = (
    Difference("*", "version", "Version.messages.platform.*", "the platform is `container`"),
    Difference("*", "disks", "Disks.messages*", "a container has no disks"),
    *(
        Difference("*", "services", f"*.services({service}).*", "the service does not run in a container")
        for service in ("auditd", "dashboard", "sandboxd", "syslogd", "udevd")
    ),
    Difference("*", "install_nothing", "Upgrade.*", "a container has no installer"),
)
_RIG = (
    Difference("*", "time", "*.sync_disabled", "time sync was off, because the machines had no network"),
    Difference("v1.15/*", "schematic", "*.metadata.author", "the recorded machines had a handmade schematic file"),
    *(
        Difference("v1.13/controlplane-before-bootstrap", call, path, "a fault of the test rig crashed the kubelet")
        for call, path in (("services", "*.services(kubelet).*"), ("machine_status", "*(services).reason"))
    ),
)
SHARED_DIFFERENCES = (
    Difference("v1.15/maintenance", "version", "*.features", "its only feature is redaction, which no client asks for"),
    Difference("*", "*", "*.metadata.owner", "the simulator has no controllers, and no client reads the owner"),
    Difference("*", "schematic", "*.metadata.description", "no client reads the description of an extension"),
    Difference(
        "*",
        "schematic",
        "*.metadata.extra_info",
        "the recorded machines had a handmade schematic file; the Image Factory sets this (artifacts/schematic.go)",
    ),
    Difference("*/controlplane-*", "manifests", "List.(*", "only a lab with a real Kubernetes lists manifests"),
    Difference(
        "*/controlplane-quorum-lost",
        "machine_status",
        "*(staticPods).*",
        "the simulated controller manager and scheduler hold no lease, so they do not exit without etcd",
    ),
    *(
        Difference("*", call, "ApplyConfiguration.text", "the simulator rejects with the messages of `machinery`")
        for call in ("dry_empty", "dry_junk", "dry_label", "dry_unknown", "dry_invalid")
    ),
)
DIFFERENCES = (*_CONTAINER_MODE, *_RIG, *SHARED_DIFFERENCES)
METAL_DIFFERENCES = (
    *(
        Difference("*", "services", f"*.services({service}).*", "the recorded build lacked the service")
        for service in ("auditd", "dashboard")
    ),
    Difference("*", "*", "List.(schematic).*._decoded.metadata.*", "the recorded image came from a mock Image Factory"),
    Difference("*-installed", "disks", "*(/dev/sr0).size", "the ISO was in the drive"),
    Difference(
        "*-installed", "partitions", "List.(*", "the recording ends after 16 directories, which no client reads"
    ),
    Difference("*-iso", "partitions", "*.metadata.[fl]*", "no client reads finalizers or labels"),
    Difference("*", "pull_installer", "Pull.[np]*", "the recording ends before the result"),
    Difference("*", "install_fails", "*.message", "the installer fails for another reason"),
)
VM_DIFFERENCES = (
    Difference("*", "services", "*.services(dashboard).*", "the recorded build lacked the service"),
    Difference("*", "time", "*.sync_disabled", "time sync was off, because the machines had no network"),
    Difference("*", "kube-[cs]*", "*.enabled", "the recorded node was too slow to run these two static pods"),
)
_OTHER_SERVICES = ("apid", "auditd", "containerd", "cri", "machined", "sandboxd", "syslogd", "trustd", "udevd")
_NOT_KEPT_IN_MEMORY = (
    *(("*", f"*).metadata.{key}") for key in ("annotations.*", "created", "owner", "updated")),
    ("*", "*.spec.yaml_spec"),
    ("*", "ApplyConfiguration.messages.mode_details"),
    *(("disks", f"*).{key}") for key in ("bus_path", "modalias", "model", "readonly", "subsystem", "type", "wwid")),
    *(("etcd_status", f"*.member_status.{key}") for key in ("db_size*", "raft_*", "*_version")),
    ("kubelet", "*._decoded.args"),
    ("members*", "*.legacy_members"),
    *(("*", f"List.(schematic).spec._decoded.{key}") for key in ("image", "metadata.author", "metadata.description")),
    *(("services", f"*.{key}") for key in ("events.ts", "health.last_change")),
    *(("services", f"*.services({name}).*") for name in _OTHER_SERVICES),
    *(("version", f"*.version.{key}") for key in ("go_version", "sha")),
)
_REJECTED_CONFIGS = ("empty", "junk", "unknown", "invalid", "selector_*")
MEMORY_DIFFERENCES = (
    *(Difference("*", call, path, "the cluster in memory omits it") for call, path in _NOT_KEPT_IN_MEMORY),
    *(Difference("*", f"dry_{name}", "*", "it does not validate configs") for name in _REJECTED_CONFIGS),
    Difference("v1.1[45]/*", "dry_label", "*", "it does not validate configs"),
    *(
        Difference("v1.1[23]/[cw]*", call, "*", "it does not compare configs, so none needs a reboot")
        for call in ("dry_env", "dry_env_noreboot")
    ),
    Difference("*", "machine_status", "*(nodeReady).*", "a test sets the unmet conditions, apart from the services"),
    Difference("*", "kube-[cs]*", "*.enabled", "its only static pod is the API server"),
    Difference("*", "manifests", "List.(*", "it has no bootstrap manifests"),
    Difference("*-iso", "partitions", "List.(*", "it has volumes only on a system disk"),
    Difference("*", "*", "*.sizes", "it sends a file in one message"),
    Difference("*", "forfeit", "*.messages", "it does not name the new leader"),
    Difference("v1.1[23]/*", "pull_*", "*Pull.text", "it has the wording of Talos 1.14"),
    Difference("v1.12/worker-*", "disarm", "*.text", "it has the wording of Talos 1.13"),
    Difference("v1.14/vm/*", "version", "*.platform.*", "its machines are bare metal"),
    Difference("v1.12/maintenance", "dry_*", "*.messages", "without the details, the response is empty"),
    Difference("*/maintenance*", "services", "*.messages", "it runs no services in maintenance mode"),
)
"""They apply in addition to the simulator's, of which most are properties of the recorded machines."""
