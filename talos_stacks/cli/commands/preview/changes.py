"""Derive the changes to each node from Pulumi's steps and from the applied and rendered machine configs."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Self

from talos_stacks.cli.commands.preview.pulumi_preview import PulumiPreview, Step, erasures_of, preview_update
from talos_stacks.cli.commands.preview.rollout import plan_of, step_kinds
from talos_stacks.cli.configs.compare import running_and_rendered
from talos_stacks.cli.configs.rendered_configs import PreparedStack, prepare
from talos_stacks.cli.deployed import running_configs
from talos_stacks.cli.deployed.cluster_context import accepted_credentials, load_topology, run_async
from talos_stacks.cli.deployed.node_ports import has_closed_ports, reaching_nodes
from talos_stacks.cli.deployed.state import read as read_state
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.deployed.found_work import with_found_work
from talos_stacks.deployed.pending import PendingChanges
from talos_stacks.deployed.state import DeployedState
from talos_stacks.health.reconfigure import reconfigure_hint
from talos_stacks.lifecycle.manifests.spec import Manifests
from talos_stacks.lifecycle.node.routes import routes_during_moves, use_routes
from talos_stacks.lifecycle.rollout.steps import RolloutPlan, StepKind
from talos_stacks.machineconfig.comparable import ComparableConfig
from talos_stacks.machineconfig.impact import IMAGES, Effect
from talos_stacks.machineconfig.manual_edits import manual_edits
from talos_stacks.machineconfig.provenance.causes import cause_finder
from talos_stacks.machineconfig.provenance.origins import origins_table
from talos_stacks.machineconfig.value_changes import ValueChange, merge_value_changes, node_effects, value_changes
from talos_stacks.program_report import ProgramReport
from talos_stacks.program_report.machines import MachineChange
from talos_stacks.pulumi_cli.erasures import Erasure, descriptions_of
from talos_stacks.pulumi_cli.saved_erasures import plan_file, read_erasures
from talos_stacks.pulumi_state import tokens
from talos_stacks.pulumi_state.vm_migrations import VmMigration
from talos_stacks.topology import Node, TopologyError, load

_RELEASE, _KUBERNETES, _APPLY, _MANIFESTS = "Release", "Kubernetes", "ConfigurationApply", "Manifests"
_SECRETS, _TALOS_ACCESS = "ManifestSecrets", "TalosAccess"
_MEMBERSHIP, _BOOTSTRAP_MANIFESTS = "Membership", "BootstrapManifests"


@dataclass(frozen=True)
class VersionChange:
    """A change of the Talos or Kubernetes version."""

    old: str
    new: str
    machines: tuple[str, ...] = ()


@dataclass(frozen=True)
class Preview:
    """The changes that the next ``up`` will make."""

    stack: str
    errors: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    talos: tuple[VersionChange, ...] = ()
    kubernetes: tuple[VersionChange, ...] = ()
    joining: tuple[str, ...] = ()
    rejoining: tuple[str, ...] = ()
    """Nodes that are recreated or configured again, for example after a reset."""
    leaving: tuple[str, ...] = ()
    changed: tuple[ValueChange, ...] = ()
    edited: tuple[ValueChange, ...] = ()
    """Manual edits of running machine configs, shown as the change that would revert them."""
    unreachable: tuple[str, ...] = ()
    """Nodes that did not return their machine config, each with the reason."""
    manifests: bool = False
    """Whether manifests or their Secrets will be applied to the running cluster again."""
    resources: tuple[Step, ...] = ()
    rollout: RolloutPlan = field(default_factory=RolloutPlan)
    notes: tuple[str, ...] = ()
    talos_access: tuple[str, ...] = ()
    """The changes that follow from the stack key ``talosAccess``."""
    changes_own_manifests: bool = False
    """Whether ``manifests`` has another cause than the new versions, after which they are always synced."""
    reapplied: frozenset[str] = frozenset()
    """The existing nodes that get a config, which overwrites their manual edits."""
    moving: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """The old and the new address of each node that moves."""
    is_resumed: bool = False
    """Whether the last update did not finish."""
    is_incomplete: bool = False
    """Whether nodes that it may have changed could not be queried, so that the update may take further steps."""
    report: ProgramReport = field(default_factory=ProgramReport, repr=False)
    erasures: tuple[Erasure, ...] | None = None
    """The result of ``find_erasures``, or None until the steps have been compared with the state."""
    unreachable_removals: Mapping[str, str] = field(default_factory=dict)
    """The error of each unreachable node whose machine the update removes. These are not in ``unreachable``."""

    @classmethod
    def of(cls, stack: str, digest: PulumiPreview) -> Self:
        """Create a preview from Pulumi's steps alone, without machine config changes and the rollout plan."""
        applies = sorted((step for step in digest.steps if step.kind == _APPLY), key=lambda step: step.name)
        # A failed removal leaves only the Membership, and a node from an early release has none.
        leaving = {step.name for step in digest.steps if step.kind in (_APPLY, _MEMBERSHIP) and step.op == "delete"}
        return cls(
            stack,
            digest.errors,
            digest.warnings,
            _merge_version_changes(
                _talos_row(step) for step in digest.steps if step.kind == _RELEASE and step.op == "update"
            ),
            _merge_version_changes(
                row
                for step in digest.steps
                if step.kind == _KUBERNETES and step.op == "update"
                for row in _kubernetes_rows(step)
            ),
            tuple(step.name for step in applies if step.op == "create"),
            tuple(step.name for step in applies if step.op == "replace"),
            tuple(sorted(leaving)),
            manifests=any(step.kind in (_MANIFESTS, _SECRETS, _BOOTSTRAP_MANIFESTS) for step in digest.steps),
            resources=tuple(step for step in digest.steps if step.package not in tokens.NODE_PACKAGES),
            changes_own_manifests=any(map(_changes_own_manifests, digest.steps)),
            notes=digest.notes,
            report=digest.report,
            talos_access=tuple(
                row for step in digest.steps if step.kind == _TALOS_ACCESS for row in _access_rows(step)
            ),
            moving={
                step.name: (step.old["address"], step.new["address"])
                for step in digest.steps
                if step.kind == _MEMBERSHIP and step.op == "update"
            },
        )

    def edits(self, *, overwritten: bool) -> list[ValueChange]:
        """Return the manual edits that the update overwrites, or those that it leaves alone."""
        edits = []
        for edit in self.edited:
            if names := tuple(name for name in edit.machines if (name in self.reapplied) == overwritten):
                edits.append(replace(edit, machines=names))
        return edits

    @property
    def listed_erasures(self) -> tuple[Erasure, ...] | None:
        """What every format starts with, or None if the preview has failed.

        Only the state can show that a node leaves with its data, so without ``erasures`` each one counts as erased.
        """
        if self.errors:
            return None
        if self.erasures is not None:
            return self.erasures
        names = sorted({*self.leaving, *self.rollout.erased})
        return tuple(Erasure(name, f"{name}: the node leaves the cluster with its local data", "") for name in names)

    @property
    def erasure_descriptions(self) -> list[str] | None:
        """The descriptions of ``listed_erasures``."""
        erasures = self.listed_erasures
        return None if erasures is None else descriptions_of(erasures, self.unreachable_removals)

    @property
    def migrations(self) -> dict[str, VmMigration]:
        """The VMs that migrate to another host, in rollout order. Any change that stops a VM makes that offline."""
        updated = {step.name for step in self.resources if step.is_machine_update}  # A partial update has only some.
        migrations = {}
        for name, steps in self.rollout.steps.items():
            if name in updated and name in self.report.migrations:
                is_stopped = any(step.kind is StepKind.MACHINE and step.reboots for step in steps)
                migrations[name] = replace(self.report.migrations[name], is_live=not is_stopped)
        return migrations

    @property
    def machines(self) -> dict[str, MachineChange]:
        """The values of each VM that has a step, or whose volume has one, by node name."""
        names = (step.node_name for step in self.resources if step.node_name in self.report.machines)
        given_up = self.report.outage.given_up
        return {name: replace(self.report.machines[name], is_given_up=name in given_up) for name in names}

    @property
    def held_machines(self) -> dict[str, MachineChange]:
        """The changes that the VMs of held nodes miss."""
        missing = (name for name, kinds in self.rollout.held.items() if StepKind.MACHINE in kinds)
        return {name: self.report.machines[name] for name in missing}

    @property
    def old_addresses(self) -> dict[str, str]:
        """The address that each moving node leaves."""
        return {name: old for name, (old, _) in self.moving.items()}

    @property
    def has_changes(self) -> bool:
        """Whether anything will change, or a node could not be checked."""
        node_changes = (
            self.talos,
            self.kubernetes,
            self.joining,
            self.rejoining,
            self.leaving,
            self.erasures,
            self.moving,
            self.changed,
            self.edited,
        )
        return any(
            (*node_changes, self.unreachable, self.manifests, self.talos_access, self.resources, self.is_incomplete)
        )


def preview_stack(stack: StackFile, *, refresh: bool) -> Preview:
    """Run a preview and summarize it. It refreshes the state where ``up`` will. Raises CliError."""
    with _ports_for_refresh(stack) if refresh else nullcontext():
        digest = preview_update(stack, "--refresh") if refresh else preview_update(stack)
        state = _read_cluster(stack)  # A preview does not change the state, so one export serves all that follows.
        summary = _summarize(stack, digest, state, query_nodes=refresh)
    if summary.is_resumed and not refresh and "--refresh" not in digest.options:
        digest = preview_update(stack, "--refresh")
        summary = _summarize(stack, digest, state)
    if summary.errors:
        return summary
    return replace(summary, erasures=tuple(erasures_of(stack, digest, state.resources if state else None)))


def _ports_for_refresh(stack: StackFile) -> AbstractContextManager[None]:
    try:
        topology = load(stack.cluster)
    except (CliError, TopologyError):  # It is a foundation, or the preview reports the errors.
        return nullcontext()
    if has_closed_ports(topology) and _read_cluster(stack):
        return reaching_nodes(stack, topology)
    return nullcontext()


def check_saved_plan(summary: Preview, folder: Path) -> Preview:
    """Return the preview with an error if the stack's plan in this folder may erase something that it does not show."""
    file, shown = plan_file(folder, summary.stack), summary.listed_erasures
    if shown is None:
        return summary
    hidden = [f"  {erasure.description}" for erasure in read_erasures(file) or () if erasure not in shown]
    if not hidden:
        return summary
    headline = f"{file.name} has erasures that this preview does not have; save the plans again"
    return replace(summary, errors=("\n".join([headline, *hidden]),))


def summarize(
    stack: StackFile, digest: PulumiPreview, *, query_nodes: bool = False, query_reapplied: bool = False
) -> Preview:
    """Create a preview, with the machine config changes if the stack has a cluster in its state."""
    return _summarize(stack, digest, _read_cluster(stack), query_nodes=query_nodes, query_reapplied=query_reapplied)


def _read_cluster(stack: StackFile) -> DeployedState | None:
    try:
        return read_state(stack)
    except CliError:  # a new stack has no state, and a failed preview has the reason in its diagnostics
        return None


def _summarize(
    stack: StackFile,
    digest: PulumiPreview,
    state: DeployedState | None,
    *,
    query_nodes: bool = False,
    query_reapplied: bool = False,
) -> Preview:
    if state is None:
        return _first_preview(stack, digest)
    return build_preview(stack, digest, state, query_nodes=query_nodes, query_reapplied=query_reapplied)


def _first_preview(stack: StackFile, digest: PulumiPreview) -> Preview:
    """Create the preview of a stack that has no nodes in its state."""
    summary = Preview.of(stack.name, digest)
    if summary.errors:
        return summary
    try:
        topology = load_topology(stack).ignoring_holds()
    except CliError:  # the stack is a foundation, or its program defines the cluster
        return summary
    # If the state was only unreadable, its removals must still be shown.
    removed = _removed_nodes(digest)
    return replace(summary, rollout=plan_of(digest, PendingChanges(topology, DeployedState(memberships=removed))))


def build_preview(
    stack: StackFile,
    digest: PulumiPreview,
    state: DeployedState,
    *,
    query_nodes: bool = False,
    query_reapplied: bool = False,
) -> Preview:
    """Create a preview with the machine config changes of deployed nodes. ``query_nodes`` adds manual edits.

    ``query_reapplied`` adds only the edits that the update overwrites, and the nodes that it would wait for in vain.
    Raises CliError if the stack is invalid.
    """
    summary = replace(Preview.of(stack.name, digest), is_resumed=state.begun.is_unfinished)
    if summary.errors:
        return summary
    prepared = prepare(stack, state)
    topology = prepared.plan.topology.holding(digest.outage.held)
    state = _with_found_work(stack, state, digest)
    moved_back = {name: (state.addresses[name], str(topology.node(name).address)) for name in state.ahead.addresses}
    is_incomplete = state.begun.is_unfinished and bool(state.ahead.unchecked)
    summary = replace(summary, moving={**summary.moving, **moved_back}, is_incomplete=is_incomplete)
    nodes = [node for node in topology.nodes if node.name in state.configurations and not node.hold]
    reapplied = {step.name for step in digest.steps if step.kind == _APPLY and step.op == "update"}
    # A node that already runs the new version, as after an interrupted update, gets only the new installer image.
    releases = {step.name for step in digest.steps if step.kind == _RELEASE}
    upgraded = {node.name for node in nodes if node.name in releases and topology.installs(node)}
    planned = {
        node.name: _config_changes(prepared, node, state.configurations[node.name], upgrades=node.name in upgraded)
        for node in nodes
        if node.name in reapplied or not digest.is_partial
    }
    reapplied.update(name for name, changes in planned.items() if changes)
    summary = replace(summary, reapplied=frozenset(reapplied))
    configs = {node.name: prepared.final(node) for node in topology.nodes if node.name in state.configurations}
    pending = PendingChanges(topology, state, lambda node: configs.get(node.name, ""))
    running = {}
    # Ports that open only during an update are still closed. Its gates then warn about the edits.
    can_query = topology.platform.port_forward_mode != "during-up"
    changes_nodes = reapplied or any(map(step_kinds, digest.steps))
    if query_nodes or (query_reapplied and can_query and changes_nodes):
        use_routes(topology)
        running_nodes = [node for node in nodes if node.name not in digest.outage.given_up]
        removed = _removed_nodes(digest).difference(digest.outage.given_up)
        retiring = [node for node in topology.retiring if node.name in removed]
        with routes_during_moves(topology, summary.old_addresses):
            credentials = accepted_credentials(running_nodes, state)
            answers = running_configs.fetch_at_either_address(
                [*running_nodes, *retiring], summary.old_addresses, credentials
            )
        dead = _unreachable_among(removed, answers)
        summary = replace(summary, unreachable_removals=dead)
        answers = [answer for answer in answers if answer.node.name not in dead and answer.node not in retiring]
        compared = [answer for answer in answers if query_nodes or answer.error or answer.node.name in reapplied]
        summary = _with_manual_edits(summary, prepared, state, compared)
        running = {answer.node.name: answer.text for answer in answers if answer.text and answer.node.name in reapplied}
    if query_nodes or (can_query and summary.manifests):
        use_routes(topology)
        summary = replace(summary, notes=(*summary.notes, *_query_takeovers(state, with_built_in=query_nodes)))
    rollout = plan_of(digest, pending, running)
    # A resumed update also has a Release step for a node that runs the new version, but is still cordoned.
    for name in upgraded.intersection(planned).difference(rollout.nodes_with(StepKind.UPGRADE)):
        planned[name] = _config_changes(prepared, topology.node(name), state.configurations[name])
    return replace(summary, changed=merge_value_changes(planned), rollout=rollout)


def _removed_nodes(digest: PulumiPreview) -> frozenset[str]:
    """Return the nodes that retire or get a new machine."""
    return frozenset(step.name for step in digest.steps if StepKind.REMOVAL in step_kinds(step))


def _unreachable_among(names: frozenset[str], answers: Iterable[running_configs.RunningConfig]) -> dict[str, str]:
    failed = (answer for answer in answers if answer.error and not answer.in_maintenance)
    return {answer.node.name: answer.error for answer in failed if answer.node.name in names}


def _query_takeovers(state: DeployedState, *, with_built_in: bool) -> list[str]:
    """Describe the takeovers. Only ``with_built_in`` contacts a cluster that has nothing but Talos's own manifests."""
    from talos_stacks.lifecycle.manifests.survey import describe_takeovers  # slow to import

    stored = state.manifests_resource
    if stored is None or not (with_built_in or stored.input("manifests")):
        return []
    manifests = Manifests.of({name: stored.input(name) for name in stored.inputs})
    return run_async(lambda: describe_takeovers(manifests.control_planes, state.credentials, manifests.names))


def _with_found_work(stack: StackFile, state: DeployedState, digest: PulumiPreview) -> DeployedState:
    try:
        return with_found_work(state, digest.report.found)
    except KeyError:
        raise CliError(f"the state of {stack.name} has changed during the preview; run this command again") from None


def _with_manual_edits(
    summary: Preview, prepared: PreparedStack, state: DeployedState, answers: Sequence[running_configs.RunningConfig]
) -> Preview:
    edited = {
        answer.node.name: _reverting_changes(
            prepared, answer.node, state.configurations[answer.node.name], _edited_text(answer, state)
        )
        for answer in answers
        if not answer.error and not state.rotating  # the state gets the configs of a rotation only at its end
    }
    # An unfinished replacement has removed the old machine of such a node, so no response is expected.
    silent = [answer for answer in answers if answer.error and answer.node.name not in state.replaced_nodes]
    unreachable = (
        f"{answer.node.name}: {answer.error}"
        + (f"; {reconfigure_hint(answer.node.name, stack=summary.stack)}" if answer.in_maintenance else "")
        for answer in silent
        if not (answer.in_maintenance and answer.node.name in summary.rejoining)
    )
    return replace(summary, edited=merge_value_changes(edited), unreachable=tuple(unreachable))


def _edited_text(answer: running_configs.RunningConfig, state: DeployedState) -> str:
    """Return the config that may have manual edits. What an unfinished update has staged is not one."""
    if answer.node.name in state.ahead.configs and state.nodes[answer.node.name].mode != "staged":
        return answer.text
    return answer.persistent or answer.text


def _config_changes(prepared: PreparedStack, node: Node, text: str, *, upgrades: bool = False) -> list[ValueChange]:
    """Compare ``text`` with the machine config that the files produce for a node."""
    old, new = running_and_rendered(prepared, node, text)
    predicted = node_effects(prepared.plan.topology, node, old.documents, new.documents, upgrades=upgrades)
    return _rows(prepared, node, old, new, predicted)


def _reverting_changes(prepared: PreparedStack, node: Node, applied_text: str, text: str) -> list[ValueChange]:
    """Return the changes that revert the manual edits in ``text``. The Kubernetes upgrade reverts images."""
    if text == applied_text:
        return []
    running, desired = running_and_rendered(prepared, node, text)
    applied, _ = running_and_rendered(prepared, node, applied_text)
    edits = manual_edits(applied.documents, running.documents, desired.documents)
    predicted = [
        effect
        for effect in node_effects(prepared.plan.topology, node, running.documents, applied.documents)
        if not effect.changes_only(*IMAGES) and any(effect.overlaps(edit.document, edit.path) for edit in edits)
    ]
    return _rows(prepared, node, running, applied, predicted)


def _rows(
    prepared: PreparedStack, node: Node, old: ComparableConfig, new: ComparableConfig, predicted: Sequence[Effect]
) -> list[ValueChange]:
    cause = cause_finder(lambda: origins_table(prepared.origins(node)), None)
    return value_changes(old, new, predicted, cause)


def _changes_own_manifests(step: Step) -> bool:
    return step.kind in (_SECRETS, _BOOTSTRAP_MANIFESTS) or (
        step.kind == _MANIFESTS and not {"talos", "settings"}.issuperset(step.diff_reasons)
    )


def _merge_version_changes(changes: Iterable[tuple[str, str, str]]) -> tuple[VersionChange, ...]:
    """Merge (old, new, node) rows by version change. An empty node name means all nodes."""
    rows: dict[tuple[str, str], list[str]] = {}
    for old, new, name in changes:
        if old != new:
            rows.setdefault((old, new), []).append(name)
    return tuple(VersionChange(*versions, tuple(sorted(filter(None, names)))) for versions, names in rows.items())


def _talos_row(step: Step) -> tuple[str, str, str]:
    """Return a Release step's old and new version, each with a short schematic id, and its node."""
    old, new = (f"{side['version']} ({str(side['schematic'])[:8] or 'no schematic'})" for side in (step.old, step.new))
    return old, new, step.name


def _access_rows(step: Step) -> list[str]:
    """Describe the roles that groups get and lose, or else what the update is for."""
    old, new = (
        {(group, role) for role, groups in (side.get("groups") or {}).items() for group in groups}
        for side in (step.old, {} if step.op == "delete" else step.new)
    )
    return [
        *(f"{group} gets {role}" for group, role in sorted(new - old)),
        *(f"{group} loses {role}" for group, role in sorted(old - new)),
    ] or ["the objects that `talos-stacks login` reads are brought up to date"]


def _kubernetes_rows(step: Step) -> Iterator[tuple[str, str, str]]:
    """Yield the cluster-wide version change if there is one, or else each node's old and new component images."""
    if step.old["version"] != step.new["version"]:
        yield step.old["version"], step.new["version"], ""
        return
    before = {entry["node"]: entry["images"] for entry in step.old["nodes"]}
    for entry in (entry for entry in step.new["nodes"] if not entry.get("hold")):
        for component, image in entry["images"].items():
            yield before.get(entry["node"], entry["images"])[component], image, entry["node"]
