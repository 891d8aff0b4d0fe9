"""Keep a preview from showing a value that the update will change."""

import copy
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any

import pulumi

from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.resource import CA_KINDS
from talos_stacks.topology import Topology
from talos_stacks.topology.unknown_values import UnknownValues

from .sdk import is_dry_run


async def await_known[T](output: pulumi.Output[T]) -> T:
    """Wait for an output that cannot be unknown, such as the machine secrets in an update."""
    value = await output.future()
    assert value is not None  # noqa: S101 - it only narrows the type
    return value


def unknown_in_preview[T](
    output: pulumi.Output[T], is_outdated: Callable[[T], bool] = lambda _: True
) -> pulumi.Output[T]:
    """Return an output with the same dependencies, which is unknown in a preview if its value ``is_outdated``."""
    if not is_dry_run():
        return output
    return output.apply(lambda value: _unknown(value) if is_outdated(value) else value)


def _unknown(_value: object) -> Any:
    return pulumi.UNKNOWN


def hide_substitutes(topology: Topology, value: Any) -> Any:
    """Return an input in which each string with a substitute is unknown. It does not look into Outputs."""
    return _hide(topology.unknown, value) if topology.unknown else value


def _hide(unknown: UnknownValues, value: Any) -> Any:
    if isinstance(value, str):
        return pulumi.UNKNOWN if unknown.is_in(value) else value
    if isinstance(value, dict):
        return {key: _hide(unknown, item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_hide(unknown, item) for item in value]
    if hasattr(type(value), "_pulumi_input_type"):
        value = copy.copy(value)
        vars(value).update(_hide(unknown, vars(value)))
    return value


def hiding_substitutes(topology: Topology) -> list[pulumi.ResourceTransformation]:
    """Return the transformations that hide the substitutes in the inputs of a component's resources."""
    unknown = topology.unknown

    def hide(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult:
        return pulumi.ResourceTransformationResult(_hide(unknown, args.props), args.opts)

    return [hide] if unknown else []


def derived[T](topology: Topology, value: T, source: object) -> pulumi.Input[T]:
    """Return an input, such as a port number, that is unknown if its ``source`` has a substitute."""
    return _unknown(value) if topology.unknown.is_in(source) else value


@dataclass(frozen=True)
class NewCredentials:
    """The CAs and client certificates that an update creates.

    Inside the cluster, a preview keeps working with the old CAs, so that it can still compare the machine configs.
    It also issues client certificates of its own, which it then discards.
    """

    cas: Collection[str]
    """The keys of ``secrets.rotations`` that get a new CA."""
    renewed: Collection[str]
    """The renewed client certificates, in base64."""
    is_import: bool
    """Whether the machine secrets are imported. The Talos provider issues another client certificate each time."""

    def hide_in_kubeconfig(self, kubeconfig: pulumi.Output[str]) -> pulumi.Output[str]:
        return unknown_in_preview(kubeconfig, lambda text: "kubernetes" in self.cas or self.is_renewed(text))

    def hide_in_talosconfig(self, talosconfig: pulumi.Output[str]) -> pulumi.Output[str]:
        is_new = "talos" in self.cas or self.is_import
        return unknown_in_preview(talosconfig, lambda text: is_new or self.is_renewed(text))

    def is_renewed(self, config: str) -> bool:
        return any(certificate in config for certificate in self.renewed)


def new_cas(topology: Topology, deployed: DeployedState) -> list[str]:
    """Return the kinds of CA that the update generates. A rotation that resumes has its CA in the state."""
    requested = topology.secrets.rotations
    return [kind for kind in CA_KINDS if getattr(requested, kind) > deployed.started_rotations.get(kind, 0)]
