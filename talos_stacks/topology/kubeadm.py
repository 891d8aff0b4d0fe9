"""A running kubeadm cluster whose machines give way to the nodes of this stack, one after the other."""

from typing import ClassVar, Literal

from pydantic import Field

from talos_stacks.topology.model import Model
from talos_stacks.topology.types import Address, Domain, Name, OpenStackId, Text


class KubeadmNode(Model):
    """A machine that kubeadm set up."""

    has_talos: ClassVar[bool] = False
    """For those that ask machines: this one is asked in other ways."""

    name: Domain = Field(examples=["master-1"])
    """Its Node's name in Kubernetes."""
    role: Literal["controlplane", "worker"] = Field(examples=["worker"])
    """Whether it runs etcd and the API: controlplane or worker."""
    address: Address = Field(examples=["192.168.1.141"])
    """Its own address: a control plane's advertise address."""
    server: OpenStackId | None = None
    """The id of its server on OpenStack, which the run then stops; a person switches the machine off when left out."""

    @property
    def is_controlplane(self) -> bool:
        """Whether it runs etcd and the Kubernetes API."""
        return self.role == "controlplane"


class PreflightWaiver(Model):
    """One check of the preflight that may find something, of one object or of all."""

    check: Text = Field(examples=["clock"])
    """The id of the check, in brackets at the end of its findings."""
    object: Text | None = Field(default=None, examples=["scratch"])
    """The object or the machine it is waived for; all of them when left out."""
    reason: Text = Field(examples=["all machines follow ntp.example.net"])
    """Why this is right here."""


class Kubeadm(Model):
    """A cluster that lives, and is never bootstrapped. The section goes when the last of its machines is gone."""

    nodes: tuple[KubeadmNode, ...] = Field(min_length=1)
    """The machines that are, or were, kubeadm's. Each stays until a node that `replaces` it has joined."""
    up_to: Name | None = None
    """The last node that joins for now, in the order of the move; all of them when left out."""
    configuration: Text | None = Field(default=None, examples=["kubeadm-config.yaml"])
    """A file, relative to the checkout, with its ClusterConfiguration, for the preview. `up` asks the cluster."""
    evidence: Text | None = Field(default=None, examples=["evidence"])
    """A folder, relative to the checkout, with what machines say of themselves for the preflight."""
    waivers: tuple[PreflightWaiver, ...] = ()
    """Findings of the preflight that are right here, each with its reason. All others stop the first machine."""

    @property
    def waived(self) -> dict[str, str]:
        """The reasons of the waivers, by ``check`` or ``check@object``."""
        return {f"{each.check}@{each.object}" if each.object else each.check: each.reason for each in self.waivers}
