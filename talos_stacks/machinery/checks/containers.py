"""Validate the documents for Talos-managed containers and for containerd."""

import re
from collections.abc import Callable, Iterable

from talos_stacks.machinery.checks.names import key_problem
from talos_stacks.machinery.checks.problems import Problems, Values
from talos_stacks.machinery.checks.runtimespec import check_runtime_spec
from talos_stacks.machinery.go_formats import parse_byte_size
from talos_stacks.machinery.urls import parse_go_url
from talos_stacks.machinery.values import get

_NAME_LENGTH = 63
_OPTIONS = ("ro", "rw", "noexec", "nosuid", "nodev", "noatime", "rbind", "rshared")
_NETWORKS = ("addresses", "connectivity", "hostname", "etcfiles")
_MOUNTS = ("userVolume", "tmpfs", "hostPath")
# The part before the first slash is a registry only if it looks like a host.
_REGISTRY = r"(?:[^/]*[.:][^/]*|localhost)/"
_IMAGE = re.compile(
    rf"(?P<registry>{_REGISTRY}|(?!{_REGISTRY}))[a-z0-9_./-]{{2,255}}"
    r"(?::[A-Za-z0-9_.-]{1,128})?(?P<digest>@sha256:[0-9a-f]{64})?"
)


def check_container(values: Values, problems: Problems) -> None:
    """Check a ContainerConfig."""
    name = values.get("name", "")
    if not re.fullmatch(f"[a-z0-9-]{{1,{_NAME_LENGTH}}}", name):
        problems.error("name", f"must be 1 to {_NAME_LENGTH} lowercase letters, digits and hyphens")
    _check_image(values.get("image", ""), problems)
    for index, variable in enumerate(values.get("environment", ())):
        if "=" not in variable:
            problems.error(f"environment[{index}]", "must be written as KEY=value")
    _check_mounts(values.get("mounts", ()), problems)
    _check_security(values.get("security") or {}, problems.nested("security"))
    if (mode := get(values, "network", "mode") or "none") not in ("none", "host"):
        problems.error("network.mode", "must be none or host", value=mode)
    _check_limits(get(values, "resources", "limits") or {}, problems.nested("resources.limits"))
    _check_dependencies(values.get("dependsOn") or {}, name, problems.nested("dependsOn"))
    for key, number in (values.get("runAs") or {}).items():
        if number < 0:
            problems.error(f"runAs.{key}", "must not be negative")


def _check_image(image: str, problems: Problems) -> None:
    match = _IMAGE.fullmatch(image)
    if not match or not _is_host(match["registry"].removesuffix("/")):
        problems.error("image", "is not a valid image reference", value=image)
    elif not match["digest"]:
        problems.warn("image", "has no digest, so a restart may run a different image", value=image)


def _is_host(name: str) -> bool:
    try:
        return parse_go_url(f"//{name}").host == name
    except ValueError:
        return False


def _check_mounts(mounts: Iterable[Values], problems: Problems) -> None:
    targets = set()
    for index, mount in enumerate(mounts):
        mount_problems = problems.nested(f"mounts[{index}]")
        if len(mount) != 1:
            mount_problems.error("", f"set exactly one of {', '.join(_MOUNTS)}")
            continue
        ((kind, spec),) = mount.items()
        _check_mount(kind, spec, mount_problems.nested(kind))
        target = spec.get("destination", "")
        if target in targets:
            mount_problems.error("", "is the destination of two mounts", value=target)
        targets.add(target)


def _check_mount(kind: str, spec: Values, problems: Problems) -> None:
    if kind == "userVolume" and not spec.get("name"):
        problems.error("name", "is missing")
    for key in ("source", "destination") if kind == "hostPath" else ("destination",):
        if not spec.get(key, "").startswith("/"):
            problems.error(key, "must be an absolute path")
    options = spec.get("options", ())
    for option in options:
        if option not in _OPTIONS:
            problems.error("options:", f"must be one of {', '.join(_OPTIONS)}", value=option)
    if "ro" in options and "rw" in options:
        problems.error("options", "ro and rw are mutually exclusive")


def _check_security(spec: Values, problems: Problems) -> None:
    if (profile := spec.get("profile", "restricted")) not in ("restricted", "privileged"):
        problems.error("profile", "must be restricted or privileged", value=profile)
    added, dropped = (get(spec, "capabilities", key) or () for key in ("add", "drop"))
    if "ALL" in added:
        problems.error("capabilities.add", "cannot be ALL; use the privileged profile")
    for name in (*added, *dropped):
        if not re.fullmatch("(?!CAP_)[A-Z_]+", name):
            problems.error("capabilities:", "must be uppercase and without CAP_, such as NET_ADMIN", value=name)
        if name in added and name in dropped:
            problems.error("capabilities:", "is both added and dropped", value=name)


def _check_limits(limits: Values, problems: Problems) -> None:
    try:
        parse_byte_size(limits.get("memory") or "0")
    except ValueError:
        problems.error("memory", "must be a size such as 512MiB")
    cpu = re.fullmatch("([0-9]+)m", limits.get("cpu") or "1m")
    if not cpu or not 0 < int(cpu[1]) < 2**64:
        problems.error("cpu", "must be in millicores, such as 1500m")


def _check_dependencies(spec: Values, name: str, problems: Problems) -> None:
    for path in spec.get("paths", ()):
        if not path.startswith("/"):
            problems.error("paths:", "is not an absolute path", value=path)
    for network in spec.get("networks", ()):
        if network not in _NETWORKS:
            problems.error("networks:", f"must be one of {', '.join(_NETWORKS)}", value=network)
    for other in spec.get("containers", ()):
        if other in ("", name):
            problems.error("containers:", "must name another container", value=other)


def check_cri_customization(values: Values, problems: Problems) -> None:
    """Check a CRICustomizationConfig."""
    name = values.get("name", "")
    if problem := key_problem(name):
        problems.error("name", problem, value=name)
    elif name == "customization":
        problems.error("name", "is reserved by Talos", value=name)


def check_base_runtime_spec(values: Values, problems: Problems) -> None:
    """Check a CRIBaseRuntimeSpecConfig."""
    check_runtime_spec(values.get("overrides"), problems.nested("overrides"))


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "ContainerConfig": check_container,
    "CRICustomizationConfig": check_cri_customization,
    "CRIBaseRuntimeSpecConfig": check_base_runtime_spec,
}
