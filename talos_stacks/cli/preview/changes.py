"""What a preview means for machines: of the state's configurations and the stack's, and of the engine's steps."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Self

from talos_stacks.cli import running_configs as running
from talos_stacks.cli.cluster_context import taken
from talos_stacks.cli.compare import against
from talos_stacks.cli.difference import cause_of, said
from talos_stacks.cli.preview.engine import Digest, Step
from talos_stacks.cli.render import origins_table
from talos_stacks.cli.rendered_configs import Prepared, prepare
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.state import State
from talos_stacks.clients.talos import address_map as ways
from talos_stacks.clients.talos.kubernetes_images import COMPONENTS
from talos_stacks.machineconfig.diff import compare
from talos_stacks.machineconfig.impact import Impact, effects
from talos_stacks.topology import Node
from talos_stacks.topology import port_forwards as door

_RELEASE, _KUBERNETES, _APPLY, _MANIFESTS = "Release", "Kubernetes", "ConfigurationApply", "Manifests"
_TOLD = frozenset({"pulumi", "talos", "talos-lifecycle", "talos-stacks"})
"""Packages whose resources are told as what they do to machines."""
_IMAGES = frozenset(".".join((*each.path, "image")) for each in COMPONENTS)
"""Places that Kubernetes' own resource looks after."""


@dataclass(frozen=True)
class Moved:
    """Another version of Talos or Kubernetes."""

    old: str
    new: str
    machines: tuple[str, ...] = ()


@dataclass(frozen=True)
class Changed:
    """A value of a configuration, as it may be shown, and the machines that get it."""

    place: str
    told: str
    impact: Impact
    cause: str
    machines: tuple[str, ...] = ()


@dataclass(frozen=True)
class Preview:
    """What the next ``up`` does."""

    stack: str
    refused: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    talos: tuple[Moved, ...] = ()
    kubernetes: tuple[Moved, ...] = ()
    joining: tuple[str, ...] = ()
    again: tuple[str, ...] = ()
    """Machines that are made or configured anew, as after a reset."""
    leaving: tuple[str, ...] = ()
    changed: tuple[Changed, ...] = ()
    edited: tuple[Changed, ...] = ()
    """What others have changed in the configurations that machines run with, as it would be put right."""
    silent: tuple[str, ...] = ()
    """Machines that were asked and did not say what they run with, with the reason."""
    manifests: bool = False
    """Whether those of the stack or of Talos are brought to a living cluster again."""
    resources: tuple[Step, ...] = ()
    workers_at_once: int = field(default=1)

    @classmethod
    def of(cls, stack: str, digest: Digest) -> Self:
        """Take what the engine alone says."""
        applies = [step for step in digest.steps if step.kind == _APPLY]
        return cls(
            stack,
            digest.errors,
            digest.warnings,
            _moved(_talos(step) for step in digest.steps if step.kind == _RELEASE and step.op == "update"),
            _moved(
                row
                for step in digest.steps
                if step.kind == _KUBERNETES and step.op == "update"
                for row in _images(step)
            ),
            tuple(step.name for step in applies if step.op == "create"),
            tuple(step.name for step in applies if step.op == "replace"),
            tuple(step.name for step in applies if step.op == "delete"),
            manifests=any(step.kind == _MANIFESTS for step in digest.steps),
            resources=tuple(step for step in digest.steps if step.package not in _TOLD),
        )

    @property
    def changes_something(self) -> bool:
        """Whether anything is to be done, or could not be looked at."""
        told = (self.talos, self.kubernetes, self.joining, self.again, self.leaving, self.changed, self.edited)
        return any((*told, self.silent, self.manifests, self.resources))


def preview(stack: StackFile, digest: Digest, state: State, *, asks_machines: bool = False) -> Preview:
    """Add what changes in the configurations of machines on record, and what others have changed in them.

    Raises CliError where the stack has faults.
    """
    found = Preview.of(stack.name, digest)
    if found.refused:
        return found
    prepared = prepare(stack, state)
    topology = prepared.plan.topology
    nodes = [node for node in topology.nodes if node.name in state.configurations]
    planned = {
        node.name: _changes(prepared, node, state.configurations[node.name], upgrades=topology.installs(node))
        for node in nodes
    }
    found = replace(found, changed=_told(planned), workers_at_once=topology.rollout.workers_at_once)
    if not asks_machines:
        return found
    ways.use(door.ways(topology))
    answers = running.ask(nodes, taken(nodes, state))
    edited = {
        answer.node.name: [
            change
            for change in _changes(prepared, answer.node, answer.text)
            if not any(each.told == change.told for each in planned[answer.node.name]) and change.place not in _IMAGES
        ]
        for answer in answers
        if not answer.error
    }
    silent = (f"{answer.node.name}: {answer.error}" for answer in answers if answer.error and not answer.waits)
    return replace(found, edited=_told(edited), silent=tuple(silent))


def _changes(prepared: Prepared, node: Node, text: str, *, upgrades: bool = False) -> list[Changed]:
    """Compare a configuration of a machine with the one that it would get."""
    old, new = against(prepared, node, text)
    cause = cause_of(lambda: origins_table(prepared.origins(node)), None)
    minor = prepared.plan.topology.talos_of(node).minor
    does = {each.place: each.impact for each in effects(old.documents, new.documents, minor, upgrades=upgrades)}
    return [
        Changed(
            change.place,
            said(change),
            next((does[place] for place in does if change.place.startswith(place)), Impact.NOTHING),
            cause(change),
        )
        for change in compare(old.shown, new.shown)
    ]


def _told(changes: Mapping[str, Sequence[Changed]]) -> tuple[Changed, ...]:
    """Tell each change once, with the machines that have it."""
    rows: dict[Changed, list[str]] = {}
    for name, several in changes.items():
        for change in several:
            rows.setdefault(change, []).append(name)
    return tuple(replace(change, machines=tuple(names)) for change, names in rows.items())


def _moved(found: Iterable[tuple[str, str, str]]) -> tuple[Moved, ...]:
    """Tell each move once, from what a machine has to what it gets; an empty name stands for all of them."""
    rows: dict[tuple[str, str], list[str]] = {}
    for old, new, name in found:
        if old != new:
            rows.setdefault((old, new), []).append(name)
    return tuple(Moved(*both, tuple(sorted(filter(None, names)))) for both, names in rows.items())


def _talos(step: Step) -> tuple[str, str, str]:
    """Return version and schematic of a release, as people tell images apart."""
    old, new = (f"{side['version']} ({str(side['schematic'])[:8]})" for side in (step.old, step.new))
    return old, new, step.name


def _images(step: Step) -> Iterator[tuple[str, str, str]]:
    """Yield the version that changes for all machines, otherwise the images that somebody has changed on some."""
    if step.old["version"] != step.new["version"]:
        yield step.old["version"], step.new["version"], ""
        return
    before = {each["node"]: each["images"] for each in step.old["nodes"]}
    for each in step.new["nodes"]:
        for component, image in each["images"].items():
            yield before.get(each["node"], each["images"])[component], image, each["node"]
