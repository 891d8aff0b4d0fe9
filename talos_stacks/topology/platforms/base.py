"""The description that each platform package provides: its models, rules, provider and boot images."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

from talos_stacks.topology.node import Node, Platform
from talos_stacks.topology.rules.rule import Rule
from talos_stacks.topology.topology import Topology


@dataclass(frozen=True)
class ApiLocation:
    """Where the URL is stored to which a platform's credential goes."""

    url_key: str
    """The key in ``platform``, and in the provider's inputs."""
    url_field: str
    """The attribute of the platform's settings."""


@dataclass(frozen=True)
class PulumiProvider:
    """The Pulumi provider that creates a platform's machines."""

    package: str
    """The name of its plugin, and the first part of its type tokens."""
    distribution: str
    """Its Python SDK on PyPI."""
    machine_type: str
    """The type token of a node's VM, from ``tokens.MACHINES``."""


@dataclass(frozen=True)
class PlatformKind:
    """An entry of ``PLATFORMS``."""

    kind: str
    settings: type[Platform]
    node: type[Node]
    mode: Literal["metal", "cloud"]
    """The Talos validation mode: metal if Talos installs itself to a disk, cloud if the image is the disk."""
    rules: tuple[Rule[Topology], ...] = ()
    secrets: tuple[str, ...] = ()
    """The stack secrets that the platform needs."""
    cluster_secrets: tuple[str, ...] = ()
    """The stack secrets with which in-cluster add-ons call the platform's API, if the stack has such add-ons."""
    claims: Callable[[Topology], Mapping[str, Sequence[str]]] = lambda _: {}
    """Returns the resources that two stacks cannot share, besides names and addresses, by stack file path."""
    api: ApiLocation | None = None
    """None if the stack file cannot choose the URL of the platform's API."""
    provider: PulumiProvider | None = None
    """None if the stack creates no machines."""
    image_formats: Mapping[str, str] = field(default_factory=dict)
    """The Image Factory's disk image formats that the platform can import, with the content type it stores them as.

    List a compressed format only if the platform unpacks it.
    """
    reboots: Mapping[str, str] = field(default_factory=dict)
    """The stack file key of each machine input for whose change the platform powers the machine off."""

    @property
    def module_name(self) -> str:
        """The name of the platform's module in each package that has one per platform."""
        return self.kind.replace("-", "_")
