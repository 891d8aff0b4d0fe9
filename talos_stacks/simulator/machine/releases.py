"""Behavior that differs between Talos releases, by minor version. Covers Talos 1.10 to 1.15."""

import re

LIFECYCLE_SERVICE = 13
"""First minor version with LifecycleService and ImageService."""
ONE_API = 13
"""First minor version whose ordinary API serves maintenance mode too."""
UNIFORM_WORKER_ERRORS = 13
"""First minor version whose workers reject Bootstrap and EtcdAlarmDisarm like other calls (worker-healthy.json)."""
MAINTENANCE_WIPE = 11
"""First minor version that serves BlockDeviceWipe in maintenance mode without SideroLink."""
PRESERVE = 12
"""First minor version that skips the etcd checks for an upgrade with ``preserve``."""
PARTITION_OFFSETS = 12
"""First minor version that reports the offsets of discovered partitions."""
APPLY_ONCE = 12
"""First minor version that rejects further configurations after one that triggers a reboot."""
NEVER_REBOOTS = 14
"""First minor version that never reboots to apply a configuration."""
FINAL_CONFIGS = 14
"""First minor version that renders static pods from resources with the prefix ``final-``."""
SCHEDULER_APART = 14
"""From 1.14.0 on, a new scheduler configuration leaves the API server's pod alone (render_config_static_pods.go)."""
VOLUMES = 14
"""First minor version that wipes directories such as etcd's by their own volume labels."""
EXIT_CODES = 14
"""First minor version whose installer has a separate exit code for each kind of failure."""
SINGLE_PULL = 14
"""First minor version whose image API makes one attempt (v1.14.0-rc.1, internal/pkg/containers/image/pull.go)."""
REGISTERS_TAINTS = 14
"""First minor version whose kubelet registers with the taints of the configuration."""
SECURE_TIME = 14
"""First minor version that can use NTS, and does so for the default time server."""
MANAGED_ETCD = 15
"""First minor version whose controllers start and restart etcd, and report its membership (controllers/etcd)."""
ROOT_CA_BUNDLE = 15
"""First minor version whose controller manager publishes all accepted CAs (render_secrets_static_pod.go)."""
INVENTORY = 13
"""First minor version that keeps an inventory of the Kubernetes objects it created, and never recreates them."""
LIVE_GROWTH = 15
"""First minor version that grows a ready, unencrypted volume when its disk grows (GrowLive in volumes/grow.go)."""
SENSITIVE_PODS = 15
"""First minor version that shows static pods, their configs and manifests only to os:admin, unless asked to redact."""
REDACTED_URLS = 15
"""First minor version that names and logs a manifest by its redacted URL (pkg/machinery/redactable/url.go)."""
ONE_INSTALLATION = (14, 8)
"""First release that does not run a failed installer again in the same boot (runtime/unattended_install.go)."""
TPM_LOCK = (14, 9)
"""First release whose CRI waits for every volume with a TPM key (controllers/hardware/pcr_status.go)."""
# An installer accepts hosts up to _BEHIND minor versions older than itself, and less than _AHEAD newer.
_BEHIND, _AHEAD = 2, 2


def minor(version: str) -> int:
    """Return the minor version of a tag such as ``v1.13.9``, or 0 if it has none."""
    parts = version.lstrip("v").split(".")
    return int(parts[1]) if len(parts) > 1 and parts[1].isdigit() else 0


def release(version: str) -> tuple[int, int]:
    """Return the minor and the patch version of a tag. A missing one is 0."""
    patch = re.match(r"v?\d+\.\d+\.(\d+)", version)
    return minor(version), int(patch[1]) if patch else 0


def can_upgrade(host: str, target: str) -> bool:
    """Return whether the installer of ``target`` accepts a machine that runs ``host``. Only minor versions matter."""
    return minor(target) - _BEHIND <= minor(host) < minor(target) + _AHEAD


def coredns(version: str) -> str:
    return "v1.14.2" if minor(version) < INVENTORY else "v1.14.6"
