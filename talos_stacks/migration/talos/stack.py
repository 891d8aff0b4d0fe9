"""Derive the stack file of a running cluster. Settings without a stack file key are left to patches."""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network, IPv6Interface, IPv6Network, collapse_addresses, ip_address, ip_network
from typing import Any
from urllib.parse import urlsplit

from pydantic.alias_generators import to_camel

from talos_stacks.findings import Finding, FindingsError, Location, show
from talos_stacks.machineconfig.diff import compare, normalize_configs
from talos_stacks.machineconfig.link_settings import LinkSettings
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machinery import Bundle, Configuration, GenerateArgs, generate_configuration
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS, NEXT_TALOS, OLDEST_TALOS
from talos_stacks.machinery.releases.talos_features import LAST_V1ALPHA1_CONTRACT, can_generate, uses_documents
from talos_stacks.machinery.releases.versions import Contract, ImageRef, Version, release_of
from talos_stacks.machinery.values import get
from talos_stacks.migration.talos.images import derive_images
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology import Disk
from talos_stacks.topology.addresses import overlap, unroutable_range
from talos_stacks.topology.network import DEFAULT_SUBNETS
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.talos_platforms import METAL, TALOS_PLATFORMS
from talos_stacks.topology.topology import DEFAULT_IMAGE

UNKNOWN_DISK = Blank(
    "the serial, wwid or busPath of the Talos system disk, from `talosctl get disks`",
    {"path": "/dev/disk/by-id/fill-in"},
)
_COMPARISON = re.compile(r'disk\.(serial|wwid|uuid|bus_path|dev_path|model) == "([^"\\*]+)"')
"""A comparison with a value that has no asterisk, which would be a wildcard in the stack file."""
_SYMLINK = re.compile(r'"([^"\\]+)" in disk\.symlinks')
_ASSUMED_PREFIX = 24
_RESERVED_BY_CLOUD = 2
"""The number of addresses at each end of a subnet that a cloud may keep for itself."""


def install_disk_of(machine: Machine) -> dict[str, Any] | Blank:
    """Return the config's own selector, even an ambiguous one, because any other would change the config."""
    for selector in filter(None, _selectors(machine)):
        for disk in (selector, {**selector, "ambiguous": True}):
            try:
                Disk.model_validate(disk)
            except ValueError:
                continue
            return disk
    return UNKNOWN_DISK


def _selectors(machine: Machine) -> Iterator[dict[str, Any]]:
    """Yield the descriptions of the disk, the one that takes precedence first."""
    for document in machine.configuration.of_kind("UnattendedInstallConfig"):
        expression = document.values.get("provisioning", {}).get("diskSelector", {}).get("match", "")
        if match := _COMPARISON.fullmatch(expression):
            yield {"path": match[2], "ambiguous": True} if match[1] == "dev_path" else {to_camel(match[1]): match[2]}
        elif match := _SYMLINK.fullmatch(expression):
            yield {"path": match[1]}
        if expression:
            yield {"match": expression}
    install = machine.configuration.v1alpha1.get("machine", {}).get("install") or {}
    if selector := install.get("diskSelector"):
        yield dict(selector)
    elif path := install.get("disk"):
        yield {"path": path}
    yield dict(machine.disk)


def network_of(
    machines: Sequence[Machine], cluster: Mapping[str, Any], contract: Contract = LAST_V1ALPHA1_CONTRACT
) -> dict[str, Any]:
    """Return the ``network`` section. ``cluster`` is the ``cluster`` section of a control plane node's config."""
    network = cluster.get("network") or {}
    cni = (network.get("cni") or {}).get("name", "flannel")
    inside = {key: [ip_network(subnet, strict=False) for subnet in network.get(key) or ()] for key in DEFAULT_SUBNETS}
    defaults = [ip_network(DEFAULT_SUBNETS[key][4]) for key in inside if not inside[key]]
    reserved = [*defaults, *(subnet for subnets in inside.values() for subnet in subnets)]
    subnets = _node_subnets(machines, reserved)
    servers = [_servers(machine.configuration, contract) for machine in machines]
    vips = {machine.vip for machine in machines if machine.is_control_plane}
    settings = {
        "nodes": _subnet_blank(machines) or [*map(str, subnets)],
        "interface": _shared_interface(machines),
        "gateway": _gateway(machines, subnets) or _gateway_of_vms(machines),
        "vip": vips.pop() if len(vips) == 1 else None,
        "cni": cni if cni == "flannel" else "none",
        "kubeProxy": not (cluster.get("proxy") or {}).get("disabled"),
        **{key: [*map(str, subnets)] for key, subnets in inside.items()},
        "dnsDomain": network.get("dnsDomain"),
        "discovery": bool((cluster.get("discovery") or {}).get("enabled")),
        **{key: value for key, value in servers[0].items() if all(other[key] == value for other in servers)},
    }
    return {key: value for key, value in settings.items() if value not in (None, [], "")}


def _node_subnets(machines: Sequence[Machine], reserved: Sequence[IPv4Network | IPv6Network]) -> list[IPv4Network]:
    """Return subnets that do not overlap. One that is only assumed gives way to one that is known.

    The firewall trusts these subnets, and the neighbors of a public address are usually other customers. So a public
    subnet counts only for an adopted VM, whose platform is configured with it.
    """
    known = {
        subnet for machine in machines if (subnet := machine.known_subnet) and (machine.virtual or not subnet.is_global)
    }
    assumed = {
        _assume_subnet(machine, reserved)
        for machine in machines
        if not any(machine.address in subnet for subnet in known)
    }
    subnets = known | assumed
    return sorted(one for one in subnets if not any(one != other and one.subnet_of(other) for other in subnets))


def _assume_subnet(machine: Machine, reserved: Sequence[IPv4Network | IPv6Network]) -> IPv4Network:
    """Return the kubelet's subnet if that is plausible, or else a /24 with the VIP. A public address stays a /32."""
    address = int(machine.address or 0)
    prefixes = (_subnet_around([machine], margin=1).prefixlen, *range(_ASSUMED_PREFIX, 33))
    around = [IPv4Network((address, prefix), strict=False) for prefix in prefixes]
    candidates = [machine.network, *around] if machine.network and machine.network.num_addresses > 2 else around
    usable = (one for one in candidates if not unroutable_range(one) and not any(overlap(one, x) for x in reserved))
    return next((one for one in usable if not one.is_global), around[-1] if around[-1].is_global else around[0])


def _subnet_around(machines: Sequence[Machine], margin: int) -> IPv4Network:
    """Return a /24, or a wider subnet if the nodes and their VIP need it to stay ``margin`` addresses from its ends."""
    addresses = [int(IPv4Address(one)) for machine in machines for one in (machine.address, machine.vip) if one]
    first, last = max(min(addresses) - margin, 0), min(max(addresses) + margin, 2**32 - 1)
    return IPv4Network((first, min(_ASSUMED_PREFIX, 32 - (first ^ last).bit_length())), strict=False)


def _subnet_blank(machines: Sequence[Machine]) -> Blank | None:
    """Return a blank for the one subnet of a cloud's VMs, unless their addresses fit a private /24."""
    around = _subnet_around(machines, margin=_RESERVED_BY_CLOUD)
    private = [one.network for one in machines if one.network and not one.network.is_global]
    is_stated = any(one.known_subnet for one in machines) or any(map(around.subnet_of, private))
    if is_stated or (around.prefixlen == _ASSUMED_PREFIX and not around.is_global):
        return None
    blank = machines[0].virtual.subnet if machines[0].virtual else None
    return replace(blank, placeholder=[str(around)]) if isinstance(blank, Blank) else None


def _shared_interface(machines: Sequence[Machine]) -> str | None:
    """Return the name of the port that holds the static address on every node, which suits a new node too."""
    links = [machine.primary_link if machine.static_address else LinkSettings("") for machine in machines]
    names = {link.name if link.is_port else "" for link in links}
    return names.pop() if len(names) == 1 else None


def _gateway(machines: Sequence[Machine], subnets: Iterable[IPv4Network]) -> str | None:
    """Return the most common default gateway that all nodes with a static address in its subnet use."""
    static = [machine for machine in machines if machine.static_address]
    for gateway, _ in Counter(gateway for machine in static for gateway in machine.gateways).most_common():
        for subnet in (subnet for subnet in subnets if ip_address(gateway) in subnet):
            if all(gateway in machine.gateways for machine in static if machine.address in subnet):
                return gateway
    return None


def _gateway_of_vms(machines: Sequence[Machine]) -> str | None:
    gateways = Counter(machine.virtual.gateway for machine in machines if machine.virtual and machine.virtual.gateway)
    return str(gateways.most_common(1)[0][0]) if gateways else None


def _servers(config: Configuration, contract: Contract) -> dict[str, Any]:
    """Return the DNS and NTP servers that are in the form that the built-in patches write for the contract."""
    if not uses_documents(contract):
        return {
            "nameservers": get(config.v1alpha1, "machine", "network", "nameservers"),
            "timeServers": get(config.v1alpha1, "machine", "time", "servers"),
        }
    documents = {document.kind: document.values for document in config.documents}
    return {
        "nameservers": [server.get("address") for server in get(documents, "ResolverConfig", "nameservers") or ()],
        "timeServers": get(documents, "TimeSyncConfig", "ntp", "servers"),
    }


def stack_of(machines: Sequence[Machine], bundle: Bundle, known: KnownSecrets | None = None) -> dict[str, Any]:
    """Return the value of the stack file key ``cluster``. Every node has ``customLinks``.

    Raises FindingsError as ``check_machines`` does.
    """
    check_machines(machines)
    known = known or KnownSecrets({})
    first = next(machine for machine in machines if machine.is_control_plane)
    talos, kubernetes = min(machine.talos for machine in machines if machine.talos), first.kubernetes
    assert kubernetes  # noqa: S101 - checked by check_machines
    contract = _closest_contract(first, talos, kubernetes, bundle)
    platform = dict(first.virtual.platform) if first.virtual else {"kind": "bare-metal", **_talos_platform(machines)}
    image_platform = platform.get("talosPlatform") or PLATFORMS[platform["kind"]].settings.image_platform
    images = derive_images(machines, talos, image_platform, known)
    cluster = first.configuration.find("cluster") or {}
    network = {**(first.virtual.network if first.virtual else {}), **network_of(machines, cluster, contract)}
    if "talosPlatform" in platform:  # The platform gives a new node its routes, and the others keep their patches.
        network.pop("gateway", None)
    second = _ipv6_addresses(machines, network)
    if second:
        network["nodes"] = [*network["nodes"], *_ipv6_subnets(second.values())]
    versions: dict[str, Any] = {"talos": str(talos), "kubernetes": str(kubernetes), "contract": str(contract)}
    if any(machine.talos and machine.talos.contract == NEXT_TALOS for machine in machines):
        versions["allowUntested"] = True
    return {
        "name": re.sub(r"[^a-z0-9-]", "-", first.cluster.lower())[:63].strip("-"),
        "versions": versions,
        "secrets": {"importFrom": "machineSecrets"},
        "imported": True,
        "endpoint": _with_port(first.configuration.endpoint),
        "network": network,
        **images.settings,
        "allowSchedulingOnControlPlanes": first.allows_scheduling,
        "platform": platform,
        **_roles(machines),
        "nodes": [
            _node(machine, images.names[machine.name], network, second.get(machine.name)) for machine in machines
        ],
    }


def _ipv6_addresses(machines: Sequence[Machine], network: Mapping[str, Any]) -> dict[str, IPv6Interface]:
    """Return the second address of each node, if the cluster is dual-stack and all are known. A VM has only one."""
    is_dual_stack = [ip_network(subnet).version for subnet in network.get("podSubnets", ())] == [4, 6]
    addresses = {one.name: one.ipv6_address for one in machines if one.ipv6_address and not one.virtual}
    return addresses if is_dual_stack and len(addresses) == len(machines) else {}


def _ipv6_subnets(addresses: Collection[IPv6Interface]) -> list[str]:
    """As with IPv4, a public address is never widened."""
    return [
        *map(str, collapse_addresses(IPv6Network(one.ip) if one.ip.is_global else one.network for one in addresses))
    ]


def _talos_platform(machines: Sequence[Machine]) -> dict[str, str]:
    """Return the key for the platform that all nodes report, unless that is the default."""
    name, *others = {machine.talos_platform for machine in machines}
    return {"talosPlatform": name} if not others and name in TALOS_PLATFORMS and name != METAL else {}


def check_machines(machines: Sequence[Machine]) -> None:
    """Raise FindingsError with all the reasons why the nodes cannot be in one stack file."""
    missing = (finding for machine in machines for finding in machine.missing())
    if errors := [*missing, *_conflicts(machines), *_version_errors(machines), *_format_errors(machines)]:
        raise FindingsError(errors)


def _with_port(url: str) -> str:
    """Add the default HTTPS port, because a stack file's endpoint must have an explicit port."""
    parts = urlsplit(url)
    return url if parts.port else f"{parts.scheme}://{parts.netloc}:443"


def _conflicts(machines: Sequence[Machine]) -> Iterator[Finding]:
    if not any(machine.is_control_plane for machine in machines):
        yield Finding(Location(), "none of the nodes is a control plane node", "pass the config of every node")
    for attribute, label, hint in (
        ("cluster", "cluster name", "import one cluster at a time"),
        ("kubernetes", "Kubernetes version", "finish the Kubernetes upgrade first, with `talosctl upgrade-k8s`"),
    ):
        # With an older contract, worker configs have no cluster name.
        values = {value: machine.source for machine in machines if (value := getattr(machine, attribute))}
        if len(values) > 1:
            sources = ", ".join(f"{value} in {source}" for value, source in values.items())
            yield Finding(Location(), f"there is more than one {label}: {sources}", hint)
    duplicates: set[str] = set()
    for attribute in ("name", "address"):
        first: dict[object, str] = {}
        for machine in (machine for machine in machines if getattr(machine, attribute)):
            source = first.setdefault(getattr(machine, attribute), machine.source)
            if source != machine.source and machine.source not in duplicates:
                duplicates.add(machine.source)
                message = f"has the same {attribute} as {source}: {getattr(machine, attribute)}"
                yield Finding(Location(file=machine.source), message, "omit or correct one of the files")


def _version_errors(machines: Sequence[Machine]) -> Iterator[Finding]:
    """Yield each problem once, for the first node that has it."""
    for attribute, section in (("talos", "install"), ("kubernetes", "kubelet")):
        field = ("machine", section, "image")
        if machine := next((machine for machine in machines if getattr(machine, attribute) is None), None):
            hint = "add the version as its tag" + (
                ", pass --talos-version, or use `import cluster`" if attribute == "talos" else ""
            )
            tag = ImageRef.parse(str(machine.configuration.find(*field) or "")).tag
            detail = f" in its tag {show(tag)}" if tag else ""
            yield Finding(Location(file=machine.source), f"{machine.path_of(*field)} has no version{detail}", hint)
    for machine in machines:
        release = release_of(ImageRef.parse(str(machine.configuration.find("machine", "kubelet", "image"))).tag)
        if machine.kubernetes and release != str(machine.kubernetes):
            message = f"is for the Kubernetes prerelease {release}, but versions.kubernetes must be a release"
            hint = f"run `talosctl upgrade-k8s --to {machine.kubernetes}`, and import the configs that result"
            yield Finding(Location(file=machine.source), message, hint)
            break
    for talos, source in {machine.talos: machine.source for machine in reversed(machines)}.items():
        if talos and talos.contract < OLDEST_TALOS:
            message = f"is for Talos {talos}, but a stack needs {OLDEST_TALOS} to {NEWEST_TALOS}"
            yield Finding(Location(file=source), message, f"upgrade the cluster to {OLDEST_TALOS} first")


def _format_errors(machines: Sequence[Machine]) -> Iterator[Finding]:
    """Yield the configs whose CAs are where no contract has them together."""
    for machine in machines:
        config = machine.configuration
        if config.of_kind("EtcdCAConfig") and get(config.v1alpha1, "cluster", "ca"):
            message = "has an EtcdCAConfig and cluster.ca, but no contract generates both"
            hint = "move EtcdCAConfig and EtcdMemberConfig back to cluster.etcd; after the import, raise the contract"
            yield Finding(Location(file=machine.source), message, hint)


def _closest_contract(machine: Machine, talos: Version, kubernetes: Version, bundle: Bundle) -> Contract:
    """Return the contract whose defaults are closest to a node's config. The newest wins a tie.

    It must put the CAs of Kubernetes and etcd where the config has them, because a CA in a patch could not be rotated.
    """

    def distance(contract: Contract) -> tuple[list[bool], int]:
        config = machine.configuration
        identity = (machine.cluster, config.endpoint, config.machine_type)
        args = GenerateArgs(*identity, bundle, str(contract), str(kubernetes))
        sides = normalize_configs([generate_configuration(args), config.text], str(machine.talos))
        ours, theirs = (side[MAIN].get("cluster", {}) for side in sides)
        return [(key in ours) != (key in theirs) for key in ("ca", "etcd")], len(compare(*sides))

    newest = min(talos.contract, NEWEST_TALOS)
    return min((Contract(1, minor) for minor in range(newest.minor, can_generate.minor - 1, -1)), key=distance)


def _roles(machines: Sequence[Machine]) -> dict[str, Any]:
    """Return the key ``roles`` with what the VMs of each role share, or nothing."""
    roles = {}
    for machine in machines:
        if machine.virtual and machine.virtual.role:
            roles["controlplane" if machine.is_control_plane else "worker"] = {"nodes": dict(machine.virtual.role)}
    return {"roles": roles} if roles else {}


def _node(machine: Machine, image: str, network: Mapping[str, Any], second: IPv6Interface | None) -> dict[str, Any]:
    interface = machine.primary_link.name
    return {
        "name": machine.name,
        "role": "controlplane" if machine.is_control_plane else "worker",
        "address": [str(machine.address), str(second.ip)] if second else str(machine.address),
        **({"publicAddress": str(machine.public_address)} if machine.public_address else {}),
        **({} if image == DEFAULT_IMAGE else {"image": image}),
        **({} if interface in ("", network.get("interface")) else {"interface": interface}),
        "customLinks": True,
        **(machine.virtual.node if machine.virtual else {"installDisk": install_disk_of(machine)}),
    }
