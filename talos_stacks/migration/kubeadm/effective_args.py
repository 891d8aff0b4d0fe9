"""Work out a component's effective settings by comparing its static pods with the ClusterConfiguration."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.findings import Location
from talos_stacks.migration.kubeadm.configuration import (
    SECTIONS,
    Argument,
    ClusterConfiguration,
    Component,
    Variable,
    Volume,
)
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder
from talos_stacks.migration.kubeadm.defaults import PER_NODE, RESOURCES, default_arguments
from talos_stacks.migration.kubeadm.static_pods import StaticPod

METRICS_FLAG = "listen-metrics-urls"
MACHINE_ADDRESS = re.compile(r"(?<=://)(?!127\.|0\.0\.0\.0|\[::1?\])([0-9.]+|\[[0-9a-fA-F:]+\])(?=:)")
"""An address in a URL that belongs to one machine, unlike a loopback address or the one for all interfaces."""


@dataclass(frozen=True)
class EffectiveSettings:
    """The settings of a component that differ from kubeadm's defaults. ``arguments`` is keyed by flag name."""

    section: str
    arguments: Mapping[str, tuple[Argument, ...]]
    volumes: tuple[Volume, ...]
    variables: tuple[Variable, ...]
    resources: Mapping[str, Mapping[str, str]]
    location: Location


def effective_settings(
    section: str, config: ClusterConfiguration, pods: Sequence[StaticPod], out: ConversionBuilder
) -> EffectiveSettings:
    """Return a component's effective settings. Without pods, only the ClusterConfiguration is used."""
    component = config.components[section]
    pods = [pod for pod in pods if pod.section == section]
    defaults = default_arguments(section, config)
    custom: dict[str, tuple[Argument, ...]] = {}
    for name in sorted(
        {*(flag.name for flag in component.arguments), *(name for pod in pods for name in pod.arguments)}
    ):
        configured = tuple(flag for flag in component.arguments if flag.name == name)
        arguments = configured
        if pods and name not in PER_NODE:
            arguments = _effective_argument(section, name, configured, defaults.get(name, ()), pods, out)
        if not arguments:
            continue
        location, values = arguments[0].location, tuple(flag.value for flag in arguments)
        if name in PER_NODE:
            out.change(location, values[0], "Talos derives this for each control plane node")
        elif values == defaults.get(name):
            out.carry(location, values[0], "is kubeadm's default and needs no patch")
        else:
            custom[name] = arguments
    if not pods:
        return EffectiveSettings(section, custom, component.volumes, component.variables, {}, config.location(section))
    first = pods[0]
    resources = {} if first.resources == {"requests": RESOURCES[section]} else first.resources
    return EffectiveSettings(
        section, custom, _volumes(component, pods), first.variables, resources, first.location("resources")
    )


def _effective_argument(
    section: str,
    name: str,
    configured: tuple[Argument, ...],
    defaults: tuple[str, ...],
    pods: Sequence[StaticPod],
    out: ConversionBuilder,
) -> tuple[Argument, ...]:
    """Return a flag's values from the manifests, or nothing if it is only kubeadm's default."""
    values = _common_values(section, name, pods, out)
    if configured and not values:
        why = f"was manually removed from the manifest of {SECTIONS[section]} and stays unset"
        out.change(configured[0].location, configured[0].value, why)
    if values == (tuple(flag.value for flag in configured) or defaults):
        return configured
    return tuple(Argument(name, value, pods[0].location(f"--{name}"), is_manual_edit=True) for value in values)


def _common_values(section: str, name: str, pods: Sequence[StaticPod], out: ConversionBuilder) -> tuple[str, ...]:
    """Return the values on the first control plane node, and reject different values on another."""
    first, *others = pods
    values = first.arguments.get(name, ())
    for other in others:
        differing = other.arguments.get(name, ())
        if _shared_part(name, differing) != _shared_part(name, values):
            message = f"is the value of --{name} here, but {first.file} has {', '.join(values) or 'nothing'}"
            hint = "use the same value on all control plane nodes, or waive this to use the latter"
            shown = ", ".join(differing) or "nothing"
            out.reject(other.location(f"--{name}"), shown, message, hint, f"{section}.{name}.differs")
            break
    return values


def _shared_part(name: str, values: tuple[str, ...]) -> tuple[str, ...]:
    """Return a flag's values without what each machine has for itself."""
    return tuple(MACHINE_ADDRESS.sub("", value) for value in values) if name == METRICS_FLAG else values


def _volumes(component: Component, pods: Sequence[StaticPod]) -> tuple[Volume, ...]:
    known = {volume.name for volume in component.volumes}
    mounted = {volume.name: volume for pod in pods for volume in pod.volumes}
    return (*component.volumes, *(volume for name, volume in mounted.items() if name not in known))
