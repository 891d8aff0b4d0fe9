"""The existing kubeadm cluster in a migration, whose machines are replaced by Talos nodes one at a time."""

from typing import Annotated, ClassVar, Literal

from pydantic import Field

from talos_stacks.findings import Path
from talos_stacks.topology.model import Exclusive, Model
from talos_stacks.topology.types import Address, Domain, Name, OpenStackId, Text


def machine_address_path(index: int) -> Path:
    """Return the path of a kubeadm machine's address.

    A finding that depends on that address must list this path in ``also``. If the address is invalid, rules see a
    placeholder, and the finding must be suppressed.
    """
    return "kubeadm", "nodes", index, "address"


class KubeadmNode(Model):
    """A machine of the kubeadm cluster."""

    has_talos: ClassVar[bool] = False
    """Tells code that queries cluster members that this one has no Talos API."""

    name: Domain = Field(examples=["master-1"])
    """The name of the machine's Node in Kubernetes."""
    role: Literal["controlplane", "worker"] = Field(examples=["worker"])
    """Whether the machine is a control plane node, which runs etcd and the API server, or a worker."""
    address: Annotated[Address, Exclusive("kubeadm machine")] = Field(examples=["192.168.1.141", "192.0.2.1"])
    """The machine's IPv4 address. For a control plane node, this is its advertise address."""
    server: Annotated[OpenStackId | None, Exclusive("server")] = None
    """The ID of the machine's OpenStack server, so that the update can stop it. If omitted, you are asked to power
    the machine off."""

    @property
    def is_controlplane(self) -> bool:
        """Whether the machine runs etcd and the Kubernetes API server."""
        return self.role == "controlplane"


class PreflightWaiver(Model):
    """Accepts the findings of one migration preflight check, for one object or for all."""

    check: Text = Field(examples=["clock"])
    """The check id, shown in brackets at the end of each finding."""
    object: Text | None = Field(default=None, examples=["scratch"])
    """The object or machine that the waiver applies to. Defaults to all of them."""
    reason: Text = Field(examples=["all machines follow ntp.example.net"])
    """Why the finding is acceptable."""


class Kubeadm(Model):
    """An existing kubeadm cluster to migrate. It is never bootstrapped. Remove this when its last machine is gone."""

    nodes: tuple[KubeadmNode, ...] = Field(min_length=1)
    """The current and former kubeadm machines. Each one stays until the node that `replaces` it has joined."""
    up_to: Name | None = None
    """Pause the migration after this node has joined. By default, all nodes join."""
    configuration: Text | None = Field(default=None, examples=["kubeadm-config.yaml"])
    """A file with the cluster's ClusterConfiguration, relative to the project. Only previews use it, because an
    update reads the configuration from the cluster."""
    evidence: Text | None = Field(default=None, examples=["evidence"])
    """A directory with data collected from the machines for the preflight checks, relative to the project."""
    waivers: tuple[PreflightWaiver, ...] = ()
    """Preflight findings to accept. Any other finding stops the migration before the first node."""

    @property
    def waived(self) -> dict[str, str]:
        """The reason for each waiver, keyed by ``check`` or ``check@object``."""
        return {
            f"{waiver.check}@{waiver.object}" if waiver.object else waiver.check: waiver.reason
            for waiver in self.waivers
        }
