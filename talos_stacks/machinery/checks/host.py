"""Validate the documents for host files, kernel settings and unattended installation."""

import re
from collections.abc import Callable
from posixpath import normpath

from talos_stacks.machinery.cel.checker import DISK
from talos_stacks.machinery.checks.problems import Problems, Values, check_match, require_fields
from talos_stacks.machinery.values import get

_MANAGED_FILES = re.compile(
    r"resolv\.conf|hosts|machine-id|extensions\.yaml|localtime|os-release|xattr\.conf"
    r"|(apparmor(\.d)?|ca-certificates|cni|cri|iscsi|kubernetes|lvm|nvme|pki|selinux|ssl)(/.*)?"
)


def check_etc_file(values: Values, problems: Problems) -> None:
    """Check an EtcFileConfig."""
    name = values.get("name", "")
    if not name or name.startswith((".", "/")) or normpath(name).startswith("../") or normpath(name) == "..":
        problems.error("name", "must be a path relative to /etc")
    elif _MANAGED_FILES.fullmatch(name):
        problems.error("name", f"{name} is reserved by Talos")


def check_kernel_parameters(values: Values, problems: Problems) -> None:
    """Check a SysctlConfig or a SysfsConfig."""
    if "" in values.get("params", {}):
        problems.error("params:", "a key is empty")


def check_unattended_install(values: Values, problems: Problems) -> None:
    """Check an UnattendedInstallConfig."""
    if not get(values, "installer", "image"):
        problems.warn("installer.image", "is missing; only Image Factory boot images can install without it")
    match = get(values, "provisioning", "diskSelector", "match")
    check_match(match, "provisioning.diskSelector.match", DISK, problems)


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "EtcFileConfig": check_etc_file,
    "KernelModuleConfig": require_fields("name"),
    "SysctlConfig": check_kernel_parameters,
    "SysfsConfig": check_kernel_parameters,
    "UnattendedInstallConfig": check_unattended_install,
}
