"""What the state has on record of a cluster, read before a run registers or changes anything: docs/adr/0021."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import pulumi

from talos_stacks.lifecycle.kubeadm_removal.spec import BACK
from talos_stacks.lifecycle.rotation.spec import KINDS
from talos_stacks.machineconfig import Plan
from talos_stacks.machinery import Configuration, parse_configuration
from talos_stacks.machinery.secrets import encoded
from talos_stacks.topology import Node

SECRET = "4dabf18193072939515e22adb298388d"  # noqa: S105 - the key that marks a secret in a state
TAKEN_OVER = "kubeadm"
"""What is on record in place of a bootstrap where the cluster was kubeadm's."""
_ROLE = re.compile(r"^machine:\n    type: (\S+)$", re.MULTILINE)


def _image(section: str, kind: str) -> re.Pattern[str]:
    """Find the image of a part, which is a section or, from contract 1.14 on, a document."""
    in_section = rf"^    {section}:\n(?: {{8}}.*\n)*? {{8}}image: (\S+)$"
    in_document = rf"^kind: {kind}\n(?:(?!---).*\n)*? *image: (\S+)$"
    return re.compile(f"{in_section}|{in_document}", re.MULTILINE)


_INSTALLER = _image("install", "UnattendedInstallConfig")
_KUBELET = _image("kubelet", "KubeletConfig")
_KUBERNETES = {
    "kube-apiserver": _image("apiServer", "KubeAPIServerConfig"),
    "kube-controller-manager": _image("controllerManager", "KubeControllerManagerConfig"),
    "kube-scheduler": _image("scheduler", "KubeSchedulerConfig"),
    "kube-proxy": _image("proxy", "KubeProxyConfig"),
    "kubelet": _KUBELET,
}


@dataclass(frozen=True)
class Images:
    """The images that a machine configuration names; empty where it names none."""

    installer: str
    kubelet: str

    @classmethod
    def of(cls, text: str) -> "Images":
        """Read them as the provider writes them: reading the whole YAML would take a preview a second."""
        return cls(_first(_INSTALLER, text), _first(_KUBELET, text))


def kubernetes_images(text: str) -> dict[str, str]:
    """Return the image of each component of Kubernetes by its name, read likewise."""
    found = {name: _first(pattern, text) for name, pattern in _KUBERNETES.items()}
    return {name: image for name, image in found.items() if image}


@dataclass(frozen=True)
class Applied:
    """A node whose configuration was applied."""

    urn: str
    address: str
    text: str = field(repr=False)
    """The configuration, with its secrets."""
    timeout: str = ""
    """How long the provider may take to apply it."""
    mode: str = "auto"
    """The provider's apply mode."""

    @property
    def name(self) -> str:
        """The node's name in the stack file."""
        return _name(self.urn)

    @property
    def is_controlplane(self) -> bool:
        """Whether the machine was configured as a control plane."""
        return _first(_ROLE, self.text) == "controlplane"

    @cached_property
    def configuration(self) -> Configuration:
        """The configuration, read as a whole: to be asked of few nodes."""
        return parse_configuration(self.text)

    @property
    def cluster_name(self) -> str:
        """The name of the cluster that the machine was configured for."""
        return self.configuration.cluster_name

    @property
    def authorities(self) -> frozenset[str]:
        """The certificates of the CAs of Talos and of Kubernetes, as the configuration has them."""
        return frozenset(encoded(self.configuration.key_pair(part, "ca").crt) for part in ("machine", "cluster"))

    @property
    def images(self) -> Images:
        """The images of its configuration."""
        return Images.of(self.text)

    def differs_by_installer_only(self, text: str) -> bool:
        """Whether another configuration names another installer, and is otherwise the same byte for byte."""
        old, new = self.images.installer, Images.of(text).installer
        return old != new and self.text.replace(old, new, 1) == text


@dataclass(frozen=True)
class Running:
    """What a machine runs, as the last upgrade left it or a refresh saw it."""

    version: str
    schematic: str

    @classmethod
    def wanted(cls, plan: Plan, node: Node) -> "Running":
        """Take what the stack file asks of a node."""
        return cls(str(plan.topology.talos_of(node)), plan.schematics[node.name].id)


@dataclass
class Record:
    """What the last run left: empty for a new cluster.

    The engine hands it over as the state of `BringUp` and its children: `read` is a state migration of that component.
    """

    nodes: dict[str, Applied] = field(default_factory=dict)
    """By name."""
    releases: dict[str, Running] = field(default_factory=dict)
    """By name: of machines that this project's own provider knows."""
    kubernetes: dict[str, dict[str, str]] = field(default_factory=dict)
    """By name: the images of the components of Kubernetes, as the last run left them or a refresh saw them."""
    memberships: set[str] = field(default_factory=set)
    """The names of machines that are drained and reset when they leave."""
    ended: set[str] = field(default_factory=set)
    """The names of those that a refresh saw reset, or back with kubeadm: they join again as new machines."""
    departures: set[str] = field(default_factory=set)
    """The names of machines of a kubeadm cluster that have gone, and that no refresh saw back."""
    kubeadm: set[str] = field(default_factory=set)
    """The names of the control planes of a kubeadm cluster that the last run knew, also of those that have gone."""
    lives: bool = False
    """Whether etcd was bootstrapped: `BringUp` remembers it when the node of the bootstrap is retired."""
    taken_over: bool = False
    """Whether the cluster was kubeadm's, and never had a bootstrap of this program's."""
    contract: str = ""
    """The Talos version contract that the configurations were made with; empty before it was recorded."""
    recover_from: str = ""
    """The snapshot that the stack file named in the last run."""
    import_from: str = ""
    """The secrets.yaml that the stack file named in the last run."""
    architecture: str = ""
    """What the machines were installed for; empty before it was recorded."""
    bootstrapped: str = ""
    """The address of the machine that etcd was started on."""
    kubeconfig: tuple[str, str] | None = None
    """The URN of the kubeconfig and the URL of the API in it."""
    rotations: dict[str, int] = field(default_factory=dict)
    """How often which secret was rotated, by its name in the stack file, as soon as there is a new one."""
    rotated: dict[str, int] = field(default_factory=dict)
    """The same of those that all machines have."""

    def read(self, args: pulumi.StateMigrationArgs) -> None:
        """Take what the engine has on record, and change nothing."""
        for resource in args.old_state:
            inputs, outputs = resource.get("inputs") or {}, resource.get("outputs") or {}
            match resource["type"].rpartition(":")[2]:
                case "ConfigurationApply":
                    text = _plain(inputs.get("machineConfigurationInput"))
                    timeout = _plain((inputs.get("timeouts") or {}).get("update"))
                    mode = _plain(inputs.get("applyMode")) or "auto"
                    name, address = _name(resource["urn"]), _plain(inputs.get("node"))
                    self.nodes[name] = Applied(resource["urn"], address, text, timeout, mode)
                case "Release":
                    running = Running(_plain(outputs.get("version")), _plain(outputs.get("schematic")))
                    self.releases[_name(resource["urn"])] = running
                case "Kubernetes":
                    # A node that joined later is in the inputs alone.
                    for each in (*(inputs.get("nodes") or ()), *(outputs.get("nodes") or ())):
                        self.kubernetes[each["node"]] = each["images"]
                case "Membership" | "Departure" as kind:
                    name = _name(resource["urn"])
                    if kind == "Membership":
                        self.memberships.add(name)
                        self.ended |= {name} if outputs.get("stage") else set()
                    elif not outputs.get(BACK):
                        self.departures.add(name)
                    planes = inputs.get("controlPlanes") or ()
                    self.kubeadm |= {each["node"] for each in planes if each.get("kubeadm")}
                case kind:
                    self._read_of_cluster(kind, resource["urn"], inputs, outputs)

    def _read_of_cluster(self, kind: str, urn: str, inputs: Mapping[str, Any], outputs: Mapping[str, Any]) -> None:
        """Take what there is once."""
        match kind:
            case "BringUp":
                self.contract = outputs.get("contract", "")
                self.lives |= "bootstrap" in outputs
                self.taken_over = outputs.get("bootstrap") == TAKEN_OVER
                self.recover_from = outputs.get("recoverFrom", "")
                self.import_from = outputs.get("importFrom", "")
                self.architecture = outputs.get("architecture", "")
            case "RotatedSecrets":
                self.rotations = _counts(inputs)
            case "Rotation":
                self.rotated = _counts(outputs)
            case "Bootstrap":
                self.lives = True
                self.bootstrapped = _plain(inputs.get("node"))
            case "Kubeconfig":
                self.kubeconfig = (urn, _host(outputs))

    @property
    def authorities(self) -> frozenset[str]:
        """The CAs of the cluster, as its configurations have them."""
        return next((node.authorities for node in self.nodes.values()), frozenset())

    @property
    def joined(self) -> frozenset[str]:
        """The names of nodes that are in the cluster, as far as a refresh did not see them reset."""
        return frozenset(self.nodes.keys() - self.ended)

    def runs(self, name: str) -> dict[str, str]:
        """Return the images of Kubernetes that a node has; empty for one that is not there yet."""
        if name not in self.nodes:
            return {}
        return self.kubernetes.get(name) or kubernetes_images(self.nodes[name].text)


def _counts(values: Mapping[str, Any]) -> dict[str, int]:
    return {kind: int(values[kind]) for kind in KINDS if kind in values}


def _host(outputs: Mapping[str, Any]) -> str:
    client = outputs.get("kubernetesClientConfiguration") or {}
    return _plain(client.get("host")) if SECRET not in client else str(json.loads(client["plaintext"]).get("host", ""))


def _plain(value: Any) -> str:
    """Return a text that may be marked as a secret; nothing where it was not known."""
    if isinstance(value, dict) and SECRET in value:
        value = json.loads(value["plaintext"])
    return value if isinstance(value, str) else ""


def _name(urn: str) -> str:
    return urn.rpartition("::")[2]


def _first(pattern: re.Pattern[str], text: str) -> str:
    found = pattern.search(text)
    return found[found.lastindex or 1].strip("'\"") if found else ""
