"""The deployed cluster according to the Pulumi state, read before an update registers anything. See ADR 21."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import pulumi

from talos_stacks.lifecycle.kubeadm_removal.spec import BACK
from talos_stacks.lifecycle.rotation.spec import KINDS
from talos_stacks.lifecycle.talos_upgrade.spec import is_installed
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.schematic import installed_schematic
from talos_stacks.machinery import Configuration, parse_configuration
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.pulumi_state import Resource, resource_kind, reveal, urn_name
from talos_stacks.topology import Node

MIGRATED = "kubeadm"
"""The ``bootstrap`` output of ``BringUp`` for a cluster that was migrated from kubeadm, and so never bootstrapped."""
_ROLE = re.compile(r"^machine:\n    type: (\S+)$", re.MULTILINE)


def _image_pattern(section: str, kind: str) -> re.Pattern[str]:
    """Match a component's image in its v1alpha1 section or, from contract 1.14 on, in its own document.

    The pattern relies on the provider's formatting. Parsing every config as YAML would add a second to a preview.
    """
    in_section = rf"^    {section}:\n(?: {{8}}.*\n)*? {{8}}image: (\S+)$"
    in_document = rf"^kind: {kind}\n(?:(?!---).*\n)*? *image: (\S+)$"
    return re.compile(f"{in_section}|{in_document}", re.MULTILINE)


_INSTALLER = _image_pattern("install", "UnattendedInstallConfig")
_KUBELET = _image_pattern("kubelet", "KubeletConfig")
_KUBERNETES = {
    "kube-apiserver": _image_pattern("apiServer", "KubeAPIServerConfig"),
    "kube-controller-manager": _image_pattern("controllerManager", "KubeControllerManagerConfig"),
    "kube-scheduler": _image_pattern("scheduler", "KubeSchedulerConfig"),
    "kube-proxy": _image_pattern("proxy", "KubeProxyConfig"),
    "kubelet": _KUBELET,
}


@dataclass(frozen=True)
class ConfigImages:
    """The installer and kubelet images of a machine config. An image that is not set is an empty string."""

    installer: str
    kubelet: str

    @classmethod
    def of(cls, config: str) -> "ConfigImages":
        """Read the images from a config that the Talos provider has formatted."""
        return cls(_search(_INSTALLER, config), _search(_KUBELET, config))


def kubernetes_images(config: str) -> dict[str, str]:
    """Return the image of each Kubernetes component in a config that the Talos provider has formatted."""
    return {name: image for name, pattern in _KUBERNETES.items() if (image := _search(pattern, config))}


@dataclass(frozen=True)
class AppliedConfig:
    """The ConfigurationApply resource of a node."""

    urn: str
    address: str
    text: str = field(repr=False)
    """The machine config, including its secrets."""
    timeout: str = ""
    """The provider's timeout for an update."""
    mode: str = "auto"
    """The provider's apply mode."""
    resource: Resource = field(default_factory=dict, repr=False, compare=False)
    """The resource as it is in the state."""

    @property
    def name(self) -> str:
        """The node's name in the stack file."""
        return urn_name(self.urn)

    @property
    def is_controlplane(self) -> bool:
        """Whether the node was configured as a control plane."""
        return _search(_ROLE, self.text) == "controlplane"

    @cached_property
    def configuration(self) -> Configuration:
        """The parsed config. Parsing is slow, so use it for few nodes only."""
        return parse_configuration(self.text)

    @property
    def cluster_name(self) -> str:
        """The cluster name in the config."""
        return self.configuration.cluster_name

    @property
    def ca_certificates(self) -> frozenset[str]:
        """The base64-encoded Talos and Kubernetes CA certificates."""
        return frozenset(encode_pem(self.configuration.key_pair(part, "ca").crt) for part in ("machine", "cluster"))

    @property
    def images(self) -> ConfigImages:
        """The installer and kubelet images in the config."""
        return ConfigImages.of(self.text)

    def differs_by_installer_only(self, config: str) -> bool:
        """Return whether another config has a different installer image, and is otherwise identical byte for byte."""
        old, new = self.images.installer, ConfigImages.of(config).installer
        return old != new and self.text.replace(old, new, 1) == config


@dataclass(frozen=True)
class InstalledTalos:
    """A node's Talos version and schematic ID."""

    version: str
    schematic: str

    @classmethod
    def desired(cls, plan: Plan, node: Node) -> "InstalledTalos":
        """Return what the stack file specifies for a node."""
        return cls(str(plan.topology.talos_of(node)), installed_schematic(plan.topology.image_of(node)))

    def satisfies(self, desired: "InstalledTalos") -> bool:
        """Return whether a node with this installation needs no upgrade."""
        return is_installed((desired.version, desired.schematic), (self.version, self.schematic))


@dataclass
class DeployedState:
    """The cluster as the last update or refresh left it. It is empty for a new cluster.

    `read` fills it from the state of ``BringUp`` and its children. Node names are the keys of all mappings and sets,
    except for the rotation counters.
    """

    nodes: dict[str, AppliedConfig] = field(default_factory=dict)
    releases: dict[str, InstalledTalos] = field(default_factory=dict)
    """The installed Talos of each node that has a Release."""
    kubernetes: dict[str, dict[str, str]] = field(default_factory=dict)
    """The image of each Kubernetes component on each node."""
    memberships: set[str] = field(default_factory=set)
    """The nodes with a Membership, which are drained and reset when they are removed."""
    replaced_nodes: set[str] = field(default_factory=set)
    """The nodes whose old machine has left the cluster in a replacement that then failed or was interrupted."""
    machines: set[str] = field(default_factory=set)
    """The nodes that have a VM. ``Cluster`` fills this in, because the VMs are not children of ``BringUp``."""
    protected_machines: set[str] = field(default_factory=set)
    """Those of ``machines`` whose VM is protected."""
    reset_nodes: set[str] = field(default_factory=set)
    """The nodes that a refresh found reset or reverted to kubeadm. They rejoin as new machines."""
    removed_kubeadm_nodes: set[str] = field(default_factory=set)
    """The kubeadm nodes that were removed, and that no refresh found back in the cluster."""
    kubeadm_control_planes: set[str] = field(default_factory=set)
    """The kubeadm control planes that the last update knew of, including those that were removed."""
    is_bootstrapped: bool = False
    """Whether etcd was bootstrapped. ``BringUp`` records this too, because the bootstrap node may be retired."""
    is_migrated: bool = False
    """Whether the cluster was created by kubeadm, so that this program never bootstrapped it."""
    contract: str = ""
    """The Talos version contract of the configs. Empty if the state predates this output."""
    recover_from: str = ""
    """The value of ``bootstrap.recoverFrom`` in the last update."""
    import_from: str = ""
    """The value of ``secrets.importFrom`` in the last update."""
    architecture: str = ""
    """The architecture that the nodes were installed for. Empty if the state predates this output."""
    bootstrap_address: str = ""
    """The address of the node on which etcd was bootstrapped."""
    kubeconfig: tuple[str, str] | None = None
    """The URN of the kubeconfig resource, and the API server URL in it."""
    kubeconfig_resource: Resource = field(default_factory=dict, repr=False)
    """The kubeconfig resource as it is in the state."""
    started_rotations: dict[str, int] = field(default_factory=dict)
    """For each key of ``secrets.rotations``, how many new secrets were generated."""
    completed_rotations: dict[str, int] = field(default_factory=dict)
    """For each key of ``secrets.rotations``, how many new secrets have reached all nodes."""

    def read(self, args: pulumi.StateMigrationArgs) -> None:
        """Read the state. This is a state migration that changes nothing."""
        for resource in args.old_state:
            urn, inputs, outputs = resource["urn"], resource.get("inputs") or {}, resource.get("outputs") or {}
            name = urn_name(urn)
            match resource_kind(resource):
                case "ConfigurationApply":
                    config = _string(inputs.get("machineConfigurationInput"))
                    timeout = _string((inputs.get("timeouts") or {}).get("update"))
                    mode = _string(inputs.get("applyMode")) or "auto"
                    self.nodes[name] = AppliedConfig(urn, _string(inputs.get("node")), config, timeout, mode, resource)
                case "Release":
                    version, schematic = _string(outputs.get("version")), _string(outputs.get("schematic"))
                    self.releases[name] = InstalledTalos(version, schematic)
                case "Kubernetes":
                    # A node that joined after the last upgrade is only in the inputs.
                    for node in (*(inputs.get("nodes") or ()), *(outputs.get("nodes") or ())):
                        self.kubernetes[node["node"]] = node["images"]
                case "Membership" | "Departure" as kind:
                    if kind == "Membership":
                        self.memberships.add(name)
                        self.replaced_nodes |= {name} if resource.get("pendingReplacement") else set()
                        self.reset_nodes |= {name} if outputs.get("stage") else set()
                    elif not outputs.get(BACK):
                        self.removed_kubeadm_nodes.add(name)
                    control_planes = inputs.get("controlPlanes") or ()
                    self.kubeadm_control_planes |= {node["node"] for node in control_planes if node.get("kubeadm")}
                case kind:
                    self._read_cluster_resource(kind, resource, inputs, outputs)

    def _read_cluster_resource(
        self, kind: str, resource: Resource, inputs: Mapping[str, Any], outputs: Mapping[str, Any]
    ) -> None:
        match kind:
            case "BringUp":
                self.contract = outputs.get("contract", "")
                self.is_bootstrapped |= "bootstrap" in outputs
                self.is_migrated = outputs.get("bootstrap") == MIGRATED
                self.recover_from = outputs.get("recoverFrom", "")
                self.import_from = outputs.get("importFrom", "")
                self.architecture = outputs.get("architecture", "")
            case "RotatedSecrets":
                self.started_rotations = _rotation_counts(inputs)
            case "Rotation":
                self.completed_rotations = _rotation_counts(outputs)
            case "Bootstrap":
                self.is_bootstrapped = True
                self.bootstrap_address = _string(inputs.get("node"))
            case "Kubeconfig":
                client = reveal(outputs.get("kubernetesClientConfiguration")) or {}
                self.kubeconfig_resource = resource
                self.kubeconfig = (resource["urn"], _string(client.get("host")))

    @property
    def ca_certificates(self) -> frozenset[str]:
        """The base64-encoded Talos and Kubernetes CA certificates of the cluster."""
        return next((node.ca_certificates for node in self.nodes.values()), frozenset())

    @property
    def joined(self) -> frozenset[str]:
        """The nodes that are configured, and that no refresh found reset."""
        return frozenset(self.nodes.keys() - self.reset_nodes)

    @property
    def cluster_name(self) -> str:
        """The cluster's name in the applied configs. It is empty before the first one."""
        return next((node.cluster_name for node in self.nodes.values()), "")

    @property
    def configured(self) -> frozenset[str]:
        """The nodes whose current machine has got a config."""
        return frozenset(self.nodes.keys() - self.replaced_nodes)

    def kubernetes_images_of(self, name: str) -> dict[str, str]:
        """Return the image of each Kubernetes component on a node. It is empty for a new node."""
        if name not in self.nodes:
            return {}
        return self.kubernetes.get(name) or kubernetes_images(self.nodes[name].text)


def _rotation_counts(properties: Mapping[str, Any]) -> dict[str, int]:
    return {kind: int(properties[kind]) for kind in KINDS if kind in properties}


def _string(value: Any) -> str:
    """Return a string property that may be a secret, or an empty string if it has no value."""
    revealed = reveal(value)
    return revealed if isinstance(revealed, str) else ""


def _search(pattern: re.Pattern[str], text: str) -> str:
    match = pattern.search(text)
    return match[match.lastindex or 1].strip("'\"") if match else ""
