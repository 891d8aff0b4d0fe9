"""Samples of the resources that a component is about to register, to try the program's transforms on."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pulumi
from pulumi.resource import DependencyProviderResource, DependencyResource
from pulumi.runtime.resource_hooks import StubErrorHook, StubResourceHook

from talos_stacks.core import tokens
from talos_stacks.state import Resource, StateIndex, StateResource, reveal
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import PLATFORMS
lazy from talos_stacks.topology.platforms.scaleway.foundation import Foundation

from ..nodes.guards import with_sources

_GATED = ("depends_on", "hooks")
_MACHINE = (*_GATED, "delete_before_replace", "ignore_changes", "replacement_trigger")
_NODE_STEP = (*_GATED, "delete_before_replace", "replace_with")
_ENCRYPTED = "additional_secret_outputs"
CLUSTER_OPTIONS: Mapping[str, Sequence[str]] = {
    tokens.BOOTSTRAP: (*_GATED, _ENCRYPTED, "ignore_changes"),
    tokens.CONFIGURATION_APPLY: (*_NODE_STEP, _ENCRYPTED),
    tokens.KUBECONFIG: (*_GATED, _ENCRYPTED, "ignore_changes", "protect"),
    tokens.KUBERNETES: _GATED,
    tokens.MANIFESTS: _GATED,
    tokens.MANIFEST_SECRETS: _GATED,
    tokens.MEMBERSHIP: _NODE_STEP,
    tokens.OPENSTACK_SERVER: (*_MACHINE, _ENCRYPTED),
    tokens.PROXMOX_VM: _MACHINE,
    tokens.RELEASE: _NODE_STEP,
    tokens.ROTATED_SECRETS: (_ENCRYPTED, "protect"),
    tokens.SCALEWAY_SERVER: _MACHINE,
    tokens.SCHEMATIC: ("replacement_trigger",),
    tokens.SECRETS: ("ignore_changes", "protect"),
    tokens.TALOS_ACCESS: ("deleted_with", "depends_on"),
}
"""The guarded options of a cluster's main resources, by type. Every resource also has its parent and its provider."""
FOUNDATION_OPTIONS: Mapping[str, Sequence[str]] = {
    tokens.GUARD: ("depends_on",),
    tokens.PASSWORD: (_ENCRYPTED,),
    tokens.SCALEWAY_BUCKET: ("protect",),
    tokens.SCALEWAY_DATABASE: (_ENCRYPTED, "protect"),
    tokens.SCALEWAY_LOGICAL_DATABASE: ("protect",),
    tokens.SCALEWAY_PRIVATE_NETWORK: ("protect",),
    tokens.SCALEWAY_REGISTRY: ("protect", "replacement_trigger"),
    tokens.SCALEWAY_SECRET: ("protect", "replacement_trigger"),
    tokens.SCALEWAY_VPC: ("protect",),
}
"""The guarded options of a foundation's main resources, by type."""

_SAMPLE = "sample"
_HOOKS = ("before_create", "after_create", "before_update", "after_update")


@dataclass(frozen=True)
class Sample:
    """A resource with the inputs that it has in the state, and with placeholders as the values of its options."""

    type: str
    name: str
    options: Sequence[str]
    inputs: Mapping[str, Any] = field(repr=False)
    ignored_inputs: Sequence[str] = ()
    is_created_first: bool = False
    """Whether a guard makes a replacement create the resource first, which it does for a running machine."""

    def transform_args(self) -> pulumi.ResourceTransformArgs:
        return pulumi.ResourceTransformArgs(self._is_custom, self.type, self.name, self._props(), self._opts())

    def transformation_args(self) -> pulumi.ResourceTransformationArgs:
        resource: pulumi.Resource = DependencyResource(_urn(self.type, self.name))
        if not self._is_custom:
            resource = object.__new__(pulumi.ComponentResource)  # Its constructor would register it.
        return pulumi.ResourceTransformationArgs(resource, self.type, self.name, self._props(), self._opts())

    @property
    def _is_custom(self) -> bool:
        return not self.type.startswith(f"{tokens.COMPONENT_PACKAGE}:")

    def _props(self) -> dict[str, Any]:
        revealed = {name: reveal(value) for name, value in self.inputs.items()}
        return {
            name: value if value == self.inputs[name] else pulumi.Output.secret(value)
            for name, value in revealed.items()
        }

    def _opts(self) -> pulumi.ResourceOptions:
        other = DependencyResource(_urn(tokens.CLUSTER, _SAMPLE))
        hooks: dict[str, Any] = {kind: [StubResourceHook(_SAMPLE)] for kind in _HOOKS}
        placeholders: dict[str, Any] = {
            _ENCRYPTED: [_SAMPLE],
            "delete_before_replace": True,
            "deleted_with": other,
            "depends_on": [other],
            "hooks": pulumi.ResourceHookBinding(**hooks, on_error=[StubErrorHook(_SAMPLE)]),
            "ignore_changes": list(self.ignored_inputs) or [_SAMPLE],
            "protect": True,
            "replace_with": [other],
            "replacement_trigger": _SAMPLE,
        }
        opts = pulumi.ResourceOptions(parent=other, **{option: placeholders[option] for option in self.options})
        if self.is_created_first:
            opts.delete_before_replace = False
        if self._is_custom and not self.type.startswith(tokens.PROVIDER_PREFIX):
            provider_type = tokens.PROVIDER_PREFIX + self.type.partition(":")[0]
            opts.provider = DependencyProviderResource(f"{_urn(provider_type, _SAMPLE)}::{_SAMPLE}")
        return opts


def cluster_samples(topology: Topology, state: Sequence[Resource]) -> Iterator[Sample]:
    """Yield samples of a cluster's resources in the state, and of the main ones that the topology adds."""
    per_node = [tokens.MEMBERSHIP, tokens.RELEASE, tokens.CONFIGURATION_APPLY]
    if provider := PLATFORMS[topology.platform.kind].provider:
        per_node.append(provider.machine_type)
    expected = [(type_token, node.name) for type_token in per_node for node in topology.nodes]
    expected += [
        (tokens.SECRETS, "machine-secrets"),
        (tokens.BOOTSTRAP, "bootstrap"),
        (tokens.KUBERNETES, "kubernetes"),
        (tokens.MANIFESTS, "manifests"),
        (tokens.KUBECONFIG, "kubeconfig"),
    ]
    if topology.secrets.rotations:
        expected += [(tokens.ROTATED_SECRETS, "rotated-secrets"), (tokens.ROTATION, "rotation")]
    return _samples(StateIndex(state), expected, CLUSTER_OPTIONS)


def foundation_samples(settings: Foundation, state: Sequence[Resource]) -> Iterator[Sample]:
    """Yield samples of a foundation's resources in the state, and of the protected ones that the settings add."""
    expected = [(tokens.SCALEWAY_BUCKET, key) for key, bucket in settings.buckets.items() if not bucket.id]
    expected += [(tokens.SCALEWAY_SECRET, key) for key, secret in settings.secrets.items() if not secret.id]
    if settings.registry and not settings.registry.id:
        expected.append((tokens.SCALEWAY_REGISTRY, "registry"))
    if settings.network:
        expected.append((tokens.GUARD, "guard"))
    if settings.network and not settings.network.id:
        expected.append((tokens.SCALEWAY_PRIVATE_NETWORK, "network"))
    if settings.database and not settings.database.id:
        expected.append((tokens.SCALEWAY_DATABASE, "instance"))
    return _samples(StateIndex(state), expected, FOUNDATION_OPTIONS)


def _samples(
    state: StateIndex, expected: Sequence[tuple[str, str]], options: Mapping[str, Sequence[str]]
) -> Iterator[Sample]:
    live = {item.urn: item for item in state if item.exists and not item.is_external}
    running = {item.urn for item in with_sources([item.urn for item in state.machines.values()], live)}
    for item in live.values():
        yield Sample(
            type=item.type,
            name=item.name,
            options=options.get(item.type, ()),
            inputs=item.inputs,
            ignored_inputs=item.ignored_inputs,
            is_created_first=item.urn in running,
        )
    for type_token, name in expected:
        if name not in state.existing(type_token):
            sibling = next(iter(state.existing(type_token).values()), None)
            yield Sample(type_token, name, options.get(type_token, ()), _new_inputs(type_token, name, sibling))


def _new_inputs(type_token: str, name: str, sibling: StateResource | None) -> Mapping[str, Any]:
    """A transform that adds a tag to a VM reads the tags that it has."""
    inputs = sibling.inputs if sibling else {}
    return {"tags": [], **inputs, "name": name} if type_token in tokens.MACHINES else inputs


def _urn(type_token: str, name: str) -> str:
    return f"urn:pulumi:{pulumi.get_stack()}::{pulumi.get_project()}::{type_token}::{name}"
