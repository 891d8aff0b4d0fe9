"""The deployed cluster according to the Pulumi state, read before an update registers anything. See ADR 21."""

import re
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import pulumi

from talos_stacks.lifecycle.kubeadm_removal.spec import BACK
from talos_stacks.lifecycle.rotation.spec import KINDS
from talos_stacks.lifecycle.talos_upgrade.spec import is_installed
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.schematic import installed_release, installed_schematic
from talos_stacks.machinery import Configuration, KeyPair, parse_configuration
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.pulumi_state import MIGRATED as MIGRATED
from talos_stacks.pulumi_state import DeployedCluster, StateIndex, StateResource, tokens, urn_name
from talos_stacks.topology import Node

_NO_RESOURCE = StateResource.of({})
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
    resource: StateResource = field(default=_NO_RESOURCE, repr=False, compare=False)

    @classmethod
    def of(cls, resource: StateResource) -> "AppliedConfig":
        """Read a ConfigurationApply resource."""
        address, text = _string(resource.input("node")), _string(resource.input("machineConfigurationInput"))
        timeout = _string((resource.input("timeouts") or {}).get("update"))
        return cls(resource.urn, address, text, timeout, _string(resource.input("applyMode")) or "auto", resource)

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

    def differs_by_images_only(self, config: str) -> bool:
        """Return whether another config differs only in images that the upgrades of Talos and Kubernetes roll out."""
        return _without_images(self.text) == _without_images(config)


def _without_images(config: str) -> str:
    for image in (ConfigImages.of(config).installer, *kubernetes_images(config).values()):
        config = config.replace(image, "")
    return config


@dataclass(frozen=True)
class InstalledTalos:
    """A node's Talos version and schematic ID."""

    version: str
    schematic: str

    @classmethod
    def desired(cls, plan: Plan, node: Node) -> "InstalledTalos":
        """Return what the stack file specifies for a node."""
        return cls(installed_release(plan.topology, node), installed_schematic(plan.topology.image_of(node)))

    def satisfies(self, desired: "InstalledTalos") -> bool:
        """Return whether a node with this installation needs no upgrade."""
        return is_installed((desired.version, desired.schematic), (self.version, self.schematic))


@dataclass(frozen=True)
class DeployedState(DeployedCluster):
    """The deployed cluster with what only an update needs: the decrypted configs, the versions and the rotations.

    Node names are the keys of all mappings and sets, except for the rotation counters.
    """

    nodes: Mapping[str, AppliedConfig] = field(default_factory=dict)
    releases: Mapping[str, InstalledTalos] = field(default_factory=dict)
    """The installed Talos of each node that has a Release."""
    kubernetes: Mapping[str, dict[str, str]] = field(default_factory=dict)
    """The image of each Kubernetes component on each node."""
    removed_kubeadm_nodes: Set[str] = frozenset()
    """The kubeadm nodes that were removed, and that no refresh found back in the cluster."""
    kubeadm_control_planes: Set[str] = frozenset()
    """The kubeadm control planes that the last update knew of, including those that were removed."""
    kubeconfig: tuple[str, str] | None = None
    """The URN of the kubeconfig resource, and the API server URL in it."""
    kubeconfig_resource: StateResource | None = field(default=None, repr=False)
    started_rotations: Mapping[str, int] = field(default_factory=dict)
    """For each key of ``secrets.rotations``, how many new secrets were generated."""
    completed_rotations: Mapping[str, int] = field(default_factory=dict)
    """For each key of ``secrets.rotations``, how many new secrets have reached all nodes."""
    rotated_talos_cas: Sequence[KeyPair] = field(default=(), repr=False)
    """Every Talos CA that the cluster has had, the newest last. Empty before the first rotation of any secret."""
    kubernetes_resource: StateResource | None = field(default=None, repr=False)

    @classmethod
    def of(cls, state: StateIndex, platform: StateIndex | None = None) -> "DeployedState":
        """Read the state of ``BringUp`` and its children. ``platform`` is the state of ``Cluster``, with the VMs."""
        departures = state.recorded(tokens.DEPARTURE)
        kubeconfig, rotated = state.only(tokens.KUBECONFIG), state.only(tokens.ROTATED_SECRETS)
        return cls(
            nodes={name: AppliedConfig.of(item) for name, item in state.recorded(tokens.CONFIGURATION_APPLY).items()},
            releases={
                name: InstalledTalos(_string(item.output("version")), _string(item.output("schematic")))
                for name, item in state.recorded(tokens.RELEASE).items()
            },
            kubernetes={
                node["node"]: node["images"]
                for item in state.recorded(tokens.KUBERNETES).values()
                # A node that joined after the last upgrade is only in the inputs.
                for node in (*(item.inputs.get("nodes") or ()), *(item.outputs.get("nodes") or ()))
            },
            removed_kubeadm_nodes=frozenset(name for name, item in departures.items() if not item.outputs.get(BACK)),
            kubeadm_control_planes=frozenset(
                node["node"]
                for item in (*state.recorded(tokens.MEMBERSHIP).values(), *departures.values())
                for node in item.inputs.get("controlPlanes") or ()
                if node.get("kubeadm")
            ),
            kubeconfig=(kubeconfig.urn, _server_url(kubeconfig)) if kubeconfig else None,
            kubeconfig_resource=kubeconfig,
            kubernetes_resource=state.only(tokens.KUBERNETES),
            started_rotations=_rotation_counts(rotated.inputs if rotated else {}),
            completed_rotations=_rotation_counts(state.outputs(tokens.ROTATION)),
            rotated_talos_cas=[KeyPair(**pair) for pair in (rotated or _NO_RESOURCE).output("talosPairs") or ()],
            **vars(DeployedCluster.of(state, platform)),
        )

    def read(self, args: pulumi.StateMigrationArgs) -> None:
        """Fill an empty instance in a state migration. Only the deprecated ``BringUp`` needs this; use `of`."""
        vars(self).update(vars(self.of(StateIndex(args.old_state))))

    @property
    def ca_certificates(self) -> frozenset[str]:
        """The base64-encoded Talos and Kubernetes CA certificates of the cluster."""
        return next((node.ca_certificates for node in self.nodes.values()), frozenset())

    @property
    def talos_cas(self) -> Sequence[KeyPair]:
        """The Talos CAs that nodes may use: two during a rotation, and otherwise one."""
        if self.rotated_talos_cas:
            return self.rotated_talos_cas[self.completed_rotations.get("talos", 0) :]
        control_planes = [node for node in self.nodes.values() if node.is_controlplane]
        return [node.configuration.key_pair("machine", "ca") for node in control_planes[:1]]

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


def _server_url(kubeconfig: StateResource) -> str:
    return _string((kubeconfig.output("kubernetesClientConfiguration") or {}).get("host"))


def _string(value: Any) -> str:
    return value if isinstance(value, str) else ""


def _search(pattern: re.Pattern[str], text: str) -> str:
    match = pattern.search(text)
    return match[match.lastindex or 1].strip("'\"") if match else ""
