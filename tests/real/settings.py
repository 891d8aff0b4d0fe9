"""Read and validate the ``REAL_*`` variables. No variable that names a machine has a default."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.findings import Finding, nearest
from talos_stacks.machinery.releases.compatibility import kubernetes_upgrade_path_error, upgrade_path_error
from talos_stacks.machinery.releases.versions import read_version
from talos_stacks.topology import TopologyError, load
from tests.checkout import ROOT
from tests.real.proxmox import variables as proxmox
from tests.versions import KUBERNETES, PREVIOUS_KUBERNETES, TALOS

CONTROL_PLANES = ("real-controlplane-01", "real-controlplane-02", "real-controlplane-03")
WORKER = "real-worker-01"
NODES = (*CONTROL_PLANES, WORKER)
SURVIVOR, *WIPED = CONTROL_PLANES
"""The control plane that keeps its data when quorum is lost, and those that do not."""
RETIRED = CONTROL_PLANES[-1]

REQUIRED = {
    "REAL_CONTROL_PLANES": "the addresses of three machines, separated by commas",
    "REAL_WORKER": "the address of a fourth machine",
    "REAL_SUBNET": "the subnet of the machines, in CIDR notation",
    "REAL_INSTALL_DISK": "a path in /dev/disk/by-path, a selector such as '{serial: S1}', or a YAML list of four",
    "REAL_TALOS": f"the Talos version that the machines run, such as {TALOS}",
    "REAL_KUBERNETES": f"the Kubernetes version to start with, such as {PREVIOUS_KUBERNETES}",
    "REAL_KUBERNETES_UPGRADE": f"the Kubernetes version to upgrade to, such as {KUBERNETES}",
}
OPTIONAL = (
    *("REAL_VIP", "REAL_ENDPOINT", "REAL_GATEWAY", "REAL_INTERFACE", "REAL_TALOS_UPGRADE", "REAL_PATCHES"),
    *("REAL_CLUSTER", "REAL_PLUGIN", "REAL_FOLDER", "REAL_FROM", "REAL_UNTIL", "REAL_RECORD", "REAL_ERASE"),
    *("REAL_WORKLOAD", "REAL_UNUSED_ADDRESS"),
)
_STACK_FILE_PATHS = {
    "REAL_SUBNET": ("network", "nodes"),
    "REAL_GATEWAY": ("network", "gateway"),
    "REAL_INTERFACE": ("network", "interface"),
    "REAL_VIP": ("network", "vip"),
    "REAL_ENDPOINT": ("endpoint",),
    "REAL_TALOS": ("versions", "talos"),
    "REAL_KUBERNETES": ("versions", "kubernetes"),
    **proxmox.STACK_FILE_PATHS,
}
_UPGRADES = (
    ("REAL_KUBERNETES_UPGRADE", "REAL_KUBERNETES", kubernetes_upgrade_path_error),
    ("REAL_TALOS_UPGRADE", "REAL_TALOS", upgrade_path_error),
)


class SettingsError(Exception):
    """The suite cannot start. The message has one line for each error."""

    def __init__(self, errors: Sequence[str]) -> None:
        super().__init__("\n".join(errors))


@dataclass(frozen=True)
class Settings:
    cluster: dict[str, Any]
    """The cluster with all its nodes, before any upgrade."""
    kubernetes_upgrade: str
    talos_upgrade: str
    """Empty if the machines cannot upgrade Talos."""
    patches: Path | None
    fake_plugin: bool
    workload: str
    """What the machines can run: pods with a reachable ``service``, only ``pods``, or ``none``."""
    unused_address: str
    """The gateway of the route that leads nowhere, or empty."""
    folder: Path
    resume: bool
    steps: tuple[str, ...]
    recordings: Path | None
    confirmed: bool
    proxmox_token: str = field(repr=False)

    @property
    def is_on_proxmox(self) -> bool:
        return self.cluster["platform"]["kind"] == "proxmox"

    @property
    def first_cluster(self) -> dict[str, Any]:
        """The cluster of the first stack file. On Proxmox VE, a later step adds the worker."""
        if self.is_on_proxmox:
            return {**self.cluster, "nodes": self.cluster["nodes"][:-1]}
        return self.cluster

    @property
    def addresses(self) -> dict[str, str]:
        return addresses_of(self.cluster)


def addresses_of(cluster: Mapping[str, Any]) -> dict[str, str]:
    return {node["name"]: node["address"] for node in cluster["nodes"]}


def read_settings(environment: Mapping[str, str], steps: Sequence[str]) -> Settings:
    """Return the settings without contacting a machine. Raises SettingsError with every error."""
    values = {name: value.strip() for name, value in environment.items() if name.startswith("REAL_") and value.strip()}
    errors = [*_name_errors(values), *_option_errors(values, steps)]
    if proxmox.is_for_proxmox(values):
        values = {name: value for name, value in values.items() if name not in proxmox.INAPPLICABLE}
    token = proxmox.read_token(values, errors)
    cluster = _cluster(values, errors)
    errors += _topology_errors(cluster, values, reported={error.partition(":")[0] for error in errors})
    errors += _upgrade_errors(cluster, values)
    errors += _unused_address_errors(cluster, values)
    if errors:
        raise SettingsError(list(dict.fromkeys(errors)))
    first, last = steps.index(values.get("REAL_FROM", steps[0])), steps.index(values.get("REAL_UNTIL", steps[-1]))
    paths = {name: Path(values[name]).resolve() for name in ("REAL_PATCHES", "REAL_RECORD") if name in values}
    return Settings(
        cluster=cluster,
        kubernetes_upgrade=values.get("REAL_KUBERNETES_UPGRADE", ""),
        talos_upgrade=values.get("REAL_TALOS_UPGRADE", ""),
        patches=paths.get("REAL_PATCHES"),
        fake_plugin=values.get("REAL_PLUGIN") == "fake",
        workload=values.get("REAL_WORKLOAD", "service"),
        unused_address=values.get("REAL_UNUSED_ADDRESS", ""),
        folder=Path(values.get("REAL_FOLDER", ROOT / "out" / "real")).resolve(),
        resume="REAL_FROM" in values,
        steps=tuple(steps[first : last + 1]),
        recordings=paths.get("REAL_RECORD"),
        confirmed="REAL_ERASE" in values,
        proxmox_token=token,
    )


def _name_errors(values: Mapping[str, str]) -> Iterator[str]:
    known = (*REQUIRED, *OPTIONAL, *proxmox.REQUIRED, *proxmox.OPTIONAL)
    is_for_proxmox = proxmox.is_for_proxmox(values)
    for name in values:
        if is_for_proxmox and name in proxmox.INAPPLICABLE:
            yield f"{name}: has no effect on Proxmox VE; leave it unset"
        # Other programs use the prefix too (REAL_USER), so only a close match is an error.
        cutoff = 0.6 if name.startswith("REAL_PROXMOX") else 0.9
        if name == "REAL_PROXMOX_TOKEN":
            yield f"{name}: other programs could read the token; put it into a file, and set {name}_FILE"
        elif name not in known and (meant := nearest(name, known, cutoff=cutoff)):
            yield f"{name}: unknown variable; did you mean {meant}?"
    for name, content in (proxmox.REQUIRED if is_for_proxmox else REQUIRED).items():
        if name not in values:
            yield f"{name}: missing; set it to {content}"
    if not {"REAL_VIP", "REAL_ENDPOINT"} & values.keys():
        yield "REAL_VIP: missing; set it to an unused address in the subnet, or REAL_ENDPOINT to a load balancer's URL"


def _option_errors(values: Mapping[str, str], steps: Sequence[str]) -> Iterator[str]:
    choices = {
        "REAL_PLUGIN": ("real", "fake"),
        "REAL_ERASE": ("yes",),
        "REAL_FROM": steps,
        "REAL_UNTIL": steps,
        "REAL_WORKLOAD": ("service", "pods", "none"),
    }
    for name, valid in choices.items():
        if name in values and values[name] not in valid:
            yield f'{name}: unknown value "{values[name]}"; valid values: {", ".join(valid)}'
    first, last = values.get("REAL_FROM"), values.get("REAL_UNTIL")
    if first in steps and last in steps and steps.index(first) > steps.index(last):
        yield f'REAL_UNTIL: step "{last}" comes before "{first}"; name a later step'
    if "REAL_PATCHES" in values and not Path(values["REAL_PATCHES"]).is_dir():
        yield f'REAL_PATCHES: "{values["REAL_PATCHES"]}" is not a folder; name one with the layout of patches/'


def _unused_address_errors(cluster: Mapping[str, Any], values: Mapping[str, str]) -> Iterator[str]:
    if not (address := values.get("REAL_UNUSED_ADDRESS")):
        return
    if "REAL_VIP" not in values or "REAL_ENDPOINT" in values:
        yield "REAL_UNUSED_ADDRESS: the step bad-route needs REAL_VIP as the endpoint; leave this variable unset"
    try:
        is_in_subnet = ip_address(address) in ip_network(values.get("REAL_SUBNET", ""))
    except ValueError:
        is_in_subnet = False
    used = (values.get("REAL_VIP"), values.get("REAL_GATEWAY"), *addresses_of(cluster).values())
    if not is_in_subnet or address in used:
        yield f'REAL_UNUSED_ADDRESS: cannot use "{address}"; name an address in REAL_SUBNET that no host has'


def _cluster(values: Mapping[str, str], errors: list[str]) -> dict[str, Any]:
    """Build the cluster of the stack file from the variables that are set, and add to ``errors``."""
    cluster = _extra_keys(values, errors)
    cluster |= {"name": "real", "secrets": {"generate": True}}
    if proxmox.is_for_proxmox(values):
        cluster["platform"] = {**cluster.get("platform", {}), "kind": "proxmox"}
        cluster.setdefault("images", {"default": {"extensions": ["siderolabs/qemu-guest-agent"]}})
        cluster.setdefault("allowSchedulingOnControlPlanes", True)  # or the first worker would change the other node
        machines = proxmox.read_vms(values, errors)
    else:
        cluster["platform"] = {"kind": "bare-metal"}
        machines = [{"installDisk": disk} for disk in _install_disks(values, errors)]
    for name, path in _STACK_FILE_PATHS.items():
        section = cluster.setdefault(path[0], {}) if path[1:] else cluster
        if name in values:
            section[path[-1]] = values[name]
    if talos := read_version(values.get("REAL_TALOS")):
        cluster["versions"].setdefault("contract", str(talos.contract))
    control_planes = CONTROL_PLANES[: len(machines) - 1]
    addresses = [*_control_planes(values, len(control_planes), errors), values.get("REAL_WORKER")]
    cluster["nodes"] = [
        {"name": name, "role": "worker" if name == WORKER else "controlplane", "address": address, **machine}
        for name, address, machine in zip((*control_planes, WORKER), addresses, machines, strict=True)
    ]
    return cluster


def _extra_keys(values: Mapping[str, str], errors: list[str]) -> dict[str, Any]:
    if "REAL_CLUSTER" not in values:
        return {}
    try:
        keys = yaml.safe_load(Path(values["REAL_CLUSTER"]).read_text())
    except OSError, ValueError, yaml.YAMLError:
        keys = None
    sections = ("network", "platform", "versions")
    if isinstance(keys, dict) and all(isinstance(keys.get(key, {}), dict) for key in sections):
        return keys
    errors.append(f'REAL_CLUSTER: cannot read "{values["REAL_CLUSTER"]}"; name a YAML file with keys of a cluster')
    return {}


def _control_planes(values: Mapping[str, str], count: int, errors: list[str]) -> Sequence[str | None]:
    addresses = values.get("REAL_CONTROL_PLANES", "").replace(",", " ").split()
    if len(addresses) == count:
        return addresses
    if "REAL_CONTROL_PLANES" in values:
        given = values["REAL_CONTROL_PLANES"]
        problem = "is not three addresses; list three, separated by commas"
        if count == 1:
            problem = "is not one address; on Proxmox VE, the cluster has one control plane node"
        errors.append(f'REAL_CONTROL_PLANES: "{given}" {problem}')
    return [None] * count


def _install_disks(values: Mapping[str, str], errors: list[str]) -> list[Any]:
    given = values.get("REAL_INSTALL_DISK", "")
    try:
        disks = yaml.safe_load(given)
    except yaml.YAMLError:
        disks = []
    if not isinstance(disks, list):
        return [yaml.safe_load(given) for _ in NODES]  # Separate objects, so that the stack file has no YAML aliases.
    if len(disks) == len(NODES):
        return disks
    errors.append(f'REAL_INSTALL_DISK: cannot use "{given}"; set it to {REQUIRED["REAL_INSTALL_DISK"]}')
    return [None] * len(NODES)


def _findings(cluster: Mapping[str, Any]) -> Sequence[Finding]:
    try:
        load(cluster)
    except TopologyError as error:
        return error.findings
    return ()


def _topology_errors(cluster: Mapping[str, Any], values: Mapping[str, str], reported: set[str]) -> Iterator[str]:
    """Report the program's own findings under the variable that caused each."""
    for finding in _findings(cluster):
        variable = _variable_of(finding, cluster, values)
        if variable not in reported:
            yield f"{variable}: {finding}"


def _variable_of(finding: Finding, cluster: Mapping[str, Any], values: Mapping[str, str]) -> str:
    match finding.location.path:
        case ("nodes", _, "installDisk", *_):
            return "REAL_INSTALL_DISK"
        case ("nodes", _, "vmId"):
            return "REAL_PROXMOX_VM_IDS"
        case ("nodes", index, *_):
            return "REAL_WORKER" if cluster["nodes"][index]["name"] == WORKER else "REAL_CONTROL_PLANES"
        case ("versions", "contract") if not read_version(values.get("REAL_TALOS")):
            return "REAL_TALOS"
        case ("endpoint",) if "REAL_ENDPOINT" not in values:
            return "REAL_VIP"
        case path:
            return next((name for name, own in _STACK_FILE_PATHS.items() if path[: len(own)] == own), "REAL_CLUSTER")


def _upgrade_errors(cluster: Mapping[str, Any], values: Mapping[str, str]) -> Iterator[str]:
    """Validate the stack file after each upgrade now, not half an hour into the run."""
    for name, initial, path_error in _UPGRADES:
        if name not in values:
            continue
        if values[name] == values.get(initial):
            yield f'{name}: "{values[name]}" equals {initial}; name another version'
        elif error := path_error(values.get(initial, ""), values[name]):
            yield f'{name}: cannot upgrade the cluster to "{values[name]}": {error}'
        known = _findings(cluster)
        cluster = {**cluster, "versions": {**cluster["versions"], _STACK_FILE_PATHS[initial][-1]: values[name]}}
        yield from (f"{name}: {finding}" for finding in _findings(cluster) if finding not in known)
