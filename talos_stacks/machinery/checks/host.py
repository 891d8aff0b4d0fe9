"""Checks of the documents about the host's files, its kernel and its installation."""

import re
from collections.abc import Callable
from posixpath import normpath

from talos_stacks.machinery.cel.checker import DISK
from talos_stacks.machinery.checks.problems import Problems, Values, check_match, needs
from talos_stacks.machinery.values import get

_OWN = re.compile(
    r"resolv\.conf|hosts|machine-id|extensions\.yaml|localtime|os-release|xattr\.conf"
    r"|(apparmor(\.d)?|ca-certificates|cni|cri|iscsi|kubernetes|lvm|nvme|pki|selinux|ssl)(/.*)?"
)


def file(values: Values, problems: Problems) -> None:
    """Check an EtcFileConfig."""
    name = values.get("name", "")
    if not name or name.startswith((".", "/")) or normpath(name).startswith("../") or normpath(name) == "..":
        problems.error("name", "must be a path in /etc, without /etc/ before it")
    elif _OWN.fullmatch(name):
        problems.error("name", f"{name} is Talos's own")


def parameters(values: Values, problems: Problems) -> None:
    """Check a SysctlConfig or a SysfsConfig."""
    if "" in values.get("params", {}):
        problems.error("params:", "a key is empty")


def installation(values: Values, problems: Problems) -> None:
    """Check an UnattendedInstallConfig."""
    if not get(values, "installer", "image"):
        problems.warn("installer.image", "is missing: only what the Image Factory built installs without it")
    match = get(values, "provisioning", "diskSelector", "match")
    check_match(match, "provisioning.diskSelector.match", DISK, problems)


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "EtcFileConfig": file,
    "KernelModuleConfig": needs("name"),
    "SysctlConfig": parameters,
    "SysfsConfig": parameters,
    "UnattendedInstallConfig": installation,
}
