"""How a component really runs, and what of that is not what its configuration gives: edits made by hand."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.findings import Place
from talos_stacks.migration.kubeadm.configuration import (
    SECTIONS,
    Argument,
    ClusterConfiguration,
    Component,
    Variable,
    Volume,
)
from talos_stacks.migration.kubeadm.conversion_report import Transcript
from talos_stacks.migration.kubeadm.defaults import PER_NODE, RESOURCES, own_arguments
from talos_stacks.migration.kubeadm.static_pods import StaticPod


@dataclass(frozen=True)
class Running:
    """What a component has beside what kubeadm gives it by itself; ``arguments`` by their names."""

    section: str
    arguments: Mapping[str, tuple[Argument, ...]]
    volumes: tuple[Volume, ...]
    variables: tuple[Variable, ...]
    resources: Mapping[str, Mapping[str, str]]
    place: Place


def running(section: str, given: ClusterConfiguration, pods: Sequence[StaticPod], out: Transcript) -> Running:
    """Compare a component's pods with the configuration; without pods that is all there is to go by."""
    component = given.components[section]
    pods = [pod for pod in pods if pod.section == section]
    own = own_arguments(section, given)
    found: dict[str, tuple[Argument, ...]] = {}
    for name in sorted(
        {*(each.name for each in component.arguments), *(each for pod in pods for each in pod.arguments)}
    ):
        written = tuple(each for each in component.arguments if each.name == name)
        arguments = written
        if pods and name not in PER_NODE:
            arguments = _as_it_runs(section, name, written, own.get(name, ()), pods, out)
        if not arguments:
            continue
        place, values = arguments[0].place, tuple(each.value for each in arguments)
        if name in PER_NODE:
            out.change(place, values[0], "each control plane on Talos finds its own")
        elif values == own.get(name):
            out.carry(place, values[0], "is what kubeadm gives by itself, and needs no patch")
        else:
            found[name] = arguments
    if not pods:
        return Running(section, found, component.volumes, component.variables, {}, given.place(section))
    first = pods[0]
    resources = {} if first.resources == {"requests": RESOURCES[section]} else first.resources
    return Running(section, found, _volumes(component, pods), first.variables, resources, first.place("resources"))


def _as_it_runs(
    section: str,
    name: str,
    written: tuple[Argument, ...],
    own: tuple[str, ...],
    pods: Sequence[StaticPod],
    out: Transcript,
) -> tuple[Argument, ...]:
    """Return an argument as the manifests have it; nothing for one that only kubeadm has given."""
    values = _agreed(section, name, pods, out)
    if written and not values:
        why = f"was taken out of the manifest of {SECTIONS[section]} by hand, and stays out"
        out.change(written[0].place, written[0].value, why)
    if values == (tuple(each.value for each in written) or own):
        return written
    return tuple(Argument(name, value, pods[0].place(f"--{name}"), by_hand=True) for value in values)


def _agreed(section: str, name: str, pods: Sequence[StaticPod], out: Transcript) -> tuple[str, ...]:
    """Return the values of the first control plane; refuse others on another one."""
    first, *others = pods
    values = first.arguments.get(name, ())
    for other in others:
        differing = other.arguments.get(name, ())
        if differing != values:
            message = f"is --{name} here, and {', '.join(values) or 'nothing'} in {first.file}"
            cure = "make the control planes equal, or waive it to take the latter"
            shown = ", ".join(differing) or "nothing"
            out.refuse(other.place(f"--{name}"), shown, message, cure, f"{section}.{name}.differs")
            break
    return values


def _volumes(component: Component, pods: Sequence[StaticPod]) -> tuple[Volume, ...]:
    known = {volume.name for volume in component.volumes}
    there = {volume.name: volume for pod in pods for volume in pod.volumes}
    return (*component.volumes, *(volume for name, volume in there.items() if name not in known))
