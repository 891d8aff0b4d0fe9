"""The facts in which the simulator differs from the recordings, each with its reason. Any other difference fails."""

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
        return all(map(fnmatchcase, (recording, call, path), (self.recording, self.call, self.path)))


_CONTAINER_MODE = (
    Difference("*", "version", "Version.messages.platform.*", "the platform is `container`"),
    Difference("*", "disks", "Disks.messages*", "a container has no disks"),
    *(
        Difference("*", "services", f"*.services({service}).*", "the service does not run in a container")
        for service in ("auditd", "dashboard", "syslogd", "udevd")
    ),
    Difference("*", "install_nothing", "Upgrade.*", "a container has no installer"),
)
_RIG = (
    Difference("*", "time", "*.sync_disabled", "time sync was off, because the machines had no network"),
    *(
        Difference("v1.13/controlplane-before-bootstrap", call, path, "a fault of the test rig crashed the kubelet")
        for call, path in (("services", "*.services(kubelet).*"), ("machine_status", "*(services).reason"))
    ),
)
SHARED_DIFFERENCES = (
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
        for call in ("dry_empty", "dry_junk", "dry_unknown", "dry_invalid")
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
    Difference("*", "dry_label", "ApplyConfiguration.text", "the simulator rejects with the messages of `machinery`"),
)
