"""Validate the ``machine`` section of the v1alpha1 document, except ``machine.network``."""

from collections.abc import Iterable, Iterator
from math import isfinite
from typing import Any

from talos_stacks.findings import Path, format_path
from talos_stacks.machinery.checks import problems as names
from talos_stacks.machinery.checks.problems import Problems, Values, is_subnet_filter
from talos_stacks.machinery.go_formats import parse_go_url
from talos_stacks.machinery.releases import talos_features
from talos_stacks.machinery.structure import STRUCTS, AnyMap, ListOf, MapOf, Release, Scalar, Struct, Type
from talos_stacks.machinery.values import NonStringKeyMap, get

_SPEC = STRUCTS["specs.Spec"]
_SECCOMP = STRUCTS["specs.LinuxSeccomp"]
_ANYTHING = AnyMap()

_TYPES = {"init": "init", "controlplane": "controlplane", "worker": "worker", "join": "worker", "": "worker"}
_MANAGED_KUBELET_FIELDS = (
    "apiVersion authentication authorization cgroupRoot kind kubeletCgroups port protectKernelDefaults resolvConf "
    "rotateCertificates systemCgroups staticPodPath seccompDefault"
)
_DISK_TYPES = ("nvme", "sd", "hdd", "ssd")
_ROLES = ("os:admin", "os:reader", "os:operator", "os:etcd:backup", "os:impersonator")
_NEWER_ROLES = ("os:image:verifier", "os:meta:writer")
_CONTENT_LIBRARY_ROLES = ("os:content-library:reader", "os:content-library:writer")


def check_runtime_spec(overrides: Any, problems: Problems) -> None:
    """Reject values that JSON cannot represent, and values whose type differs from the OCI runtime spec."""
    _check_types(overrides, _SPEC, problems)


def check_seccomp_profile(profile: Values, problems: Problems) -> None:
    """Require a seccomp profile in the format of the OCI runtime spec."""
    _check_types(profile, _SECCOMP, problems)
    if not any(value for key, value in profile.items() if key.lower() == "defaultaction"):
        problems.error("defaultAction", "is missing")


def _check_types(value: Any, kind: Struct, problems: Problems) -> None:
    for path, expected in _type_errors(value, kind, (), problems.release):
        problems.error(format_path(path), f"must be {expected}", *path)


def _type_errors(value: Any, kind: Type, path: Path, release: Release) -> Iterator[tuple[Path, str]]:
    """Yield the path and the expected type of each invalid value."""
    if isinstance(value, NonStringKeyMap) and not talos_features.uses_json_v2(release):
        yield path, "a map with string keys"
    elif expected := _expected_type(value, kind):
        yield path, expected
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from _type_errors(item, _type_of(key, kind), (*path, key), release)
    elif isinstance(value, list):
        for index, item in enumerate(value):
            item_type = kind.item if isinstance(kind, ListOf) else _ANYTHING
            yield from _type_errors(item, item_type, (*path, index), release)


def _type_of(key: str, kind: Type) -> Type:
    """Return the type of the value under a key. Go's JSON decoder matches keys case-insensitively."""
    if isinstance(kind, Struct):
        return next((field.type for field in kind.fields if field.name.lower() == key.lower()), _ANYTHING)
    return kind.item if isinstance(kind, MapOf) else _ANYTHING


def _expected_type(value: Any, kind: Type) -> str:
    """Describe the expected type, or return an empty string if the value is valid."""
    if isinstance(value, float) and not isfinite(value):
        return "a finite number"
    if value is None or isinstance(kind, AnyMap):
        return ""
    if isinstance(kind, ListOf):
        return "" if isinstance(value, list) else "a list"
    if not isinstance(kind, Scalar):
        return "" if isinstance(value, dict) else "a map"
    if kind.name == "string":
        return "" if isinstance(value, str) else "a string"
    if kind.name == "bool":
        return "" if isinstance(value, bool) else "true or false"
    return "" if _is_in_range(value, kind.name) else "an integer within the field's range"


def _is_in_range(value: Any, name: str) -> bool:
    """Return whether a value fits a Go integer type such as ``int`` or ``uint32``."""
    bits = int(name.lstrip("uint") or 64)
    low, high = (0, 2**bits) if name.startswith("u") else (-(2 ** (bits - 1)), 2 ** (bits - 1))
    return isinstance(value, int | float) and not isinstance(value, bool) and value % 1 == 0 and low <= value < high


def machine_type(machine: Values) -> str:
    """Return "init", "controlplane" or "worker", or an empty string for an unknown type."""
    return _TYPES.get(machine.get("type", ""), "")


def check_machine(machine: Values, mode: str, release: Release, problems: Problems) -> None:
    """Run the checks that do not depend on the ``cluster`` section."""
    kind = machine_type(machine)
    if kind and machine.get("type", "") != kind:
        problems.warn("machine.type", f"should be {kind}", value=machine.get("type", ""))
    if not kind:
        problems.error("machine.type", "is unknown", value=machine.get("type", ""))
    if mode == "metal":
        _check_install(machine.get("install"), release, problems)
    _check_ca(machine, kind, problems)
    _check_disks(machine, problems)
    subnets = get(machine, "kubelet", "nodeIP", "validSubnets")
    check_node_subnets("machine.kubelet.nodeIP.validSubnets", subnets, problems)
    check_kubelet_fields("machine.kubelet.extraConfig", get(machine, "kubelet", "extraConfig"), problems)
    _check_encryption(machine, problems)
    _check_logging(machine, problems)
    _check_extensions(machine, problems)
    overrides = problems.nested("machine.baseRuntimeSpecOverrides")
    check_runtime_spec(machine.get("baseRuntimeSpecOverrides"), overrides)
    names.check_labels("machine.nodeLabels", machine.get("nodeLabels", {}), problems)
    names.check_annotations("machine.nodeAnnotations", machine.get("nodeAnnotations", {}), problems)
    names.check_taints("machine.nodeTaints", machine.get("nodeTaints", {}), problems)
    _check_features(machine.get("features") or {}, kind, release, problems)
    _check_registries(machine, problems)
    if talos_features.checks_ptp_devices(release):
        _check_time_servers(get(machine, "time", "servers") or (), problems)
    if talos_features.uses_documents(release):
        _check_deprecated(machine, problems)


def _check_time_servers(servers: Iterable[str], problems: Problems) -> None:
    for server in servers:
        if server.startswith("/dev/") and (problem := names.ptp_device_problem(server)):
            problems.error("machine.time.servers:", problem, value=server)


def _check_registries(machine: Values, problems: Problems) -> None:
    for section in ("config", "mirrors"):
        for host, value in (get(machine, "registries", section) or {}).items():
            if value is None:
                problems.error(
                    "", f"machine.registries.{section}.{host} is empty", "machine", "registries", section, host
                )


def _check_deprecated(machine: Values, problems: Problems) -> None:
    for key, replacement in (
        ("files", "documents"),
        ("baseRuntimeSpecOverrides", "a CRIBaseRuntimeSpecConfig document"),
    ):
        if machine.get(key):
            problems.warn(f"machine.{key}", f"is deprecated; use {replacement}")
    if machine.get("seccompProfiles") and talos_features.has_seccomp_documents(problems.release):
        problems.warn("machine.seccompProfiles", "is deprecated; use SeccompProfileConfig documents")


def _check_install(install: Values | None, release: Release, problems: Problems) -> None:
    if install is None:
        if not talos_features.uses_documents(release):  # otherwise, an UnattendedInstallConfig document can replace it
            problems.error("machine.install", "is required in metal mode")
        return
    selector = install.get("diskSelector")
    if selector is not None:
        if selector.get("name"):
            problems.error("machine.install.diskSelector.name", "is not supported")
        elif (disk_type := selector.get("type", "")) and disk_type not in _DISK_TYPES:
            problems.error(
                "machine.install.diskSelector.type", f"must be one of {', '.join(_DISK_TYPES)}", value=disk_type
            )
    elif not install.get("disk"):
        problems.error("machine.install", "requires disk or diskSelector")
    if talos_features.uses_uki_cmdline(release) and install.get("extraKernelArgs") and install.get("grubUseUKICmdline"):
        problems.error(
            "machine.install.extraKernelArgs", "has no effect while grubUseUKICmdline is true; set only one of them"
        )


def _check_ca(machine: Values, kind: str, problems: Problems) -> None:
    ca, accepted = machine.get("ca"), machine.get("acceptedCAs", [])
    if ca is None and not accepted:
        problems.error("machine.ca", "or machine.acceptedCAs is required")
    if kind in ("init", "controlplane"):
        if ca is None:
            problems.error("machine.ca", "is required on a control plane")
        elif not ca.get("key"):
            problems.error("machine.ca.key", "is required on a control plane")
    elif kind == "worker" and ca is not None:
        if ca.get("key"):
            problems.error("machine.ca.key", "is not allowed on a worker")
        if not ca.get("crt") and not accepted:
            problems.error("machine.ca.crt", "or machine.acceptedCAs is required on a worker")


def _check_disks(machine: Values, problems: Problems) -> None:
    for index, disk in enumerate(machine.get("disks", ())):
        if disk is None:
            problems.error(f"machine.disks[{index}]", "is empty")
            continue
        partitions = disk.get("partitions", [])
        if any(not (partition or {}).get("size") for partition in partitions[:-1]):
            problems.error(f"machine.disks[{index}]:", "only the last partition may omit its size")


def check_node_subnets(location: str, subnets: list[str] | None, problems: Problems) -> None:
    for subnet in subnets or ():
        if not is_subnet_filter(subnet):
            problems.error(f"{location}:", "is not a valid subnet", value=subnet)


def check_kubelet_fields(location: str, config: Values | None, problems: Problems) -> None:
    """Check that a kubelet config does not override fields that Talos manages."""
    for field in _MANAGED_KUBELET_FIELDS.split():
        if field in (config or {}):
            problems.error(f"{location}:", f"{field} is reserved by Talos")


def _check_encryption(machine: Values, problems: Problems) -> None:
    for partition in ("ephemeral", "state"):
        encryption = get(machine, "systemDiskEncryption", partition)
        if encryption is not None:
            check_keys(encryption.get("keys", []), problems.nested(f"machine.systemDiskEncryption.{partition}"))


def check_keys(keys: list[Any], problems: Problems) -> None:
    """Check the keys of an encrypted partition."""
    if not keys:
        problems.error("", "no encryption keys are defined", "keys")
    slots = set()
    for index, key in enumerate(keys):
        slot = (key or {}).get("slot", 0)
        if slot in slots:
            problems.error("", f"slot {slot} is used twice", "keys", index)
        slots.add(slot)
        if not any(name in (key or {}) for name in ("static", "nodeID", "kms", "tpm")):
            problems.error("", f"the key in slot {slot} must set static, nodeID, kms or tpm", "keys", index)


def _check_logging(machine: Values, problems: Problems) -> None:
    for index, destination in enumerate(get(machine, "logging", "destinations") or ()):
        location = f"machine.logging.destinations[{index}]"
        if "endpoint" not in destination:
            problems.error(location, "has no endpoint")
        else:
            url = parse_go_url(destination["endpoint"])
            if not url.host:
                problems.error(f"{location}.endpoint", "has no host")
            if url.scheme not in ("tcp", "udp"):
                problems.error(
                    f"{location}.endpoint", f"must be a tcp or udp URL, not {url.scheme or 'one without a scheme'}"
                )
        if destination.get("format") != "json_lines":
            problems.error(f"{location}.format", "must be json_lines", value=destination.get("format", ""))


def _check_extensions(machine: Values, problems: Problems) -> None:
    images = [extension.get("image", "") for extension in get(machine, "install", "extensions") or ()]
    for image in sorted({image for image in images if images.count(image) > 1}):
        problems.error("machine.install.extensions:", "is defined twice", value=image)
    if images:
        problems.warn("machine.install.extensions", "is deprecated; build the extensions into the boot image")


def check_roles(location: str, roles: list[str], problems: Problems) -> None:
    valid = [*_ROLES]
    if talos_features.has_verifier_and_meta_roles(problems.release):
        valid += _NEWER_ROLES
    if talos_features.has_content_library_roles(problems.release):
        valid += _CONTENT_LIBRARY_ROLES
    for role in roles:
        if role not in valid:
            problems.error(f"{location}:", "is not a Talos API role", value=role)


def _check_features(features: Values, kind: str, release: Release, problems: Problems) -> None:
    dns = features.get("hostDNS") or {}
    lacks_host_dns = dns.get("forwardKubeDNSToHost") and not dns.get("enabled")
    if lacks_host_dns and talos_features.checks_host_dns_forwarding(release):
        problems.error("machine.features.hostDNS.forwardKubeDNSToHost", "requires hostDNS.enabled")
    access = features.get("kubernetesTalosAPIAccess") or {}
    if access.get("enabled"):
        if kind not in ("init", "controlplane"):
            problems.error("machine.features.kubernetesTalosAPIAccess", "is allowed only on control plane nodes")
        roles = access.get("allowedRoles", [])
        check_roles("machine.features.kubernetesTalosAPIAccess.allowedRoles", roles, problems)
        if not talos_features.always_uses_rbac(release) and features.get("rbac") is False:
            problems.error("machine.features.kubernetesTalosAPIAccess", "requires rbac")
    if (algorithm := features.get("nodeAddressSortAlgorithm", "").lower()) not in ("", "v1", "v2"):
        problems.error("machine.features.nodeAddressSortAlgorithm", "must be v1 or v2", value=algorithm)
