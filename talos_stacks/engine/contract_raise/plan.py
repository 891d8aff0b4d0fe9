"""Build the raised project in a scratch folder, and prove that each node's config keeps its meaning."""

import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.engine.cluster.context import load_topology
from talos_stacks.engine.configs.rendered_configs import prepare
from talos_stacks.engine.contract_raise.patches import ManualEdit, OtherStack, PatchChanges, PatchPlanner, other_stacks
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.engine.workspace.editing import edited_content
from talos_stacks.findings import Finding, did_you_mean, join_names
from talos_stacks.machineconfig import Plan, PlanError, make_plan
from talos_stacks.machineconfig.contracts.defaults import NEW_DEFAULTS, NewDefault
from talos_stacks.machineconfig.contracts.file_edits import Edit, File, node_mask_edits, replacing_edits, write
from talos_stacks.machineconfig.contracts.meaning import Difference, Meaning, find_differences, meaning
from talos_stacks.machineconfig.contracts.patch_rewrite import RewriteOptions
from talos_stacks.machineconfig.contracts.stack_file import (
    with_contract,
    with_declined_defaults,
    with_moved_waivers,
)
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.machinery.releases.versions import Contract, read_contract
from talos_stacks.machinery.yaml.editing import dump_commented
from talos_stacks.migration.talos.rederive import Rederivation, derivable_files
from talos_stacks.topology.contract_raise import declinable_defaults
from talos_stacks.topology.stackfile import CLUSTER


@dataclass(frozen=True)
class RaisePlan:
    """The changes of a raise, and what stands in their way."""

    stack: str
    old: Plan
    contract: Contract
    accepted_names: Sequence[str]
    edits: Sequence[Edit] = ()
    tasks: Sequence[ManualEdit] = ()
    declined: Sequence[NewDefault] = ()
    differences: Sequence[Difference] = ()
    errors: Sequence[str] = ()
    """What `check` would report about the result, and the other stacks that it would change."""
    warnings: Sequence[str] = ()
    """The warnings that are new."""
    kept: Sequence[ManualEdit] = ()
    """The fields for which a part of the config stays in its old form."""

    @property
    def is_raise(self) -> bool:
        """Whether the contract changes. If not, the plan only finishes an interrupted run."""
        return self.contract > self.old.topology.versions.contract

    def is_accepted(self, difference: Difference) -> bool:
        """Return whether the user has named a difference, or the default that causes it."""
        return any(_names(name, difference) for name in self.accepted_names)

    @property
    def obstacles(self) -> int:
        """The number of things that the user must change or accept first."""
        unaccepted = [difference for difference in self.differences if not self.is_accepted(difference)]
        return len(self.errors) + len(unaccepted) + sum(task.is_required for task in self.tasks)

    @property
    def problems(self) -> int:
        """The number of obstacles other than new defaults."""
        return self.obstacles - sum(bool(one.default) and not self.is_accepted(one) for one in self.differences)

    @property
    def is_proven(self) -> bool:
        """Whether the changes may be written."""
        return not self.obstacles


def _names(name: str, difference: Difference) -> bool:
    default = difference.default
    return not difference.is_identity and (difference.is_within(name) or bool(default and default.name == name))


def target_contract(stack: StackFile, wanted: str | None) -> Contract:
    """Return the next contract, or the current one if that is wanted or the newest. Raises CliError."""
    topology = load_topology(stack)
    old, talos = topology.versions.contract, topology.versions.talos
    following = min(Contract(old.major, old.minor + 1), NEWEST_TALOS)
    contract = read_contract(wanted) if wanted is not None else following
    if contract is None or contract not in (old, following):
        raise CliError(
            f"--to {wanted}: {stack.name} has contract {old}, which rises one step at a time; use {following}"
        )
    if contract > talos.contract:
        if wanted is None and plan_raise(stack, old, ()).edits:  # An interrupted raise has left files to write.
            return old
        raise CliError(
            f"{stack.name} has contract {old}, the newest that Talos {talos} supports; for {contract}, first change"
            f" versions.talos and run `talos-stacks up --stack {stack.name}`"
        )
    if topology.migration and contract > old:
        raise CliError(f"{stack.name} still has kubeadm nodes; raise its contract after `talos-stacks kubeadm finish`")
    return contract


def plan_raise(stack: StackFile, contract: Contract, accepted: Sequence[str]) -> RaisePlan:
    """Plan a raise without changing the project. Raises CliError if the stack is invalid as it is."""
    start = RaisePlan(stack.name, prepare(stack).plan, contract, accepted)
    try:
        planner = _Planner(stack, start, _meanings_of(start.old), [*other_stacks(stack)])
        plan = planner.best_plan()
    except ConfigError as error:
        raise CliError(f"{stack.path.name}: {error}") from None
    if plan.is_proven and plan.is_raise:
        _reject_unused(plan)
    return plan


def _reject_unused(plan: RaisePlan) -> None:
    known = [default.name for default in plan.declined]
    for name in plan.accepted_names:
        if not any(_names(name, difference) for difference in plan.differences):
            hint = did_you_mean(name, known) or "; remove it"
            raise CliError(f"--accept {name}: the raise has no such default or difference{hint}")


@dataclass
class _Planner:
    stack: StackFile
    start: RaisePlan
    meanings: Mapping[str, Meaning]
    others: Sequence[OtherStack]
    _scratch: Path = field(init=False)

    def best_plan(self) -> RaisePlan:
        """Return the first plan in which at most new defaults are left to accept, or else the closest one."""
        plans = []
        old = self.start.old.topology
        for imported in self._rederivations():
            for keeps_deprecated in (False, True):  # such a field can stay, if a template depends on its form
                options = RewriteOptions(
                    self.start.contract,
                    keeps_deprecated=keeps_deprecated,
                    has_proxy=old.network.kube_proxy,
                    old_contract=old.versions.contract,
                )
                plans.append(self._prove(options, imported))
                if not plans[-1].problems:
                    return plans[-1]
        return min(plans, key=lambda plan: plan.problems)

    def _rederivations(self) -> Iterator[Rederivation | None]:
        """Yield the ways to treat an import's patches. None rewrites each alone, which can do except for v1.14."""
        old = self.start.old
        files = derivable_files(self.stack.folder, old) if self.start.is_raise else {}
        if not (files and self.start.contract == uses_documents.contract):
            yield None
        if files:
            yield Rederivation(old, files)
            if any(not one.is_built_in and one.file not in files for own in old.patches.values() for one in own):
                yield Rederivation(old, files, undoes_others=True)

    def _prove(self, options: RewriteOptions, imported: Rederivation | None) -> RaisePlan:
        """Apply the raise to a copy of the project, and compare the result with the original."""
        stack, start = self.stack, self.start
        content = stack.path.read_bytes()
        original = dump_commented({"config": {CLUSTER: stack.cluster}}, {})  # without shared files and aliases
        with tempfile.TemporaryDirectory() as folder:
            self._scratch = Path(folder)
            Sources(stack.patches).copy_to(self._patches)
            text, patches = self._rewrite(original, options, imported)
            if kept := [task for task in patches.tasks if task.is_required and task.part]:
                options = replace(options, kept_parts={task.part for task in kept})
                text, patches = self._rewrite(original, options, imported)
            if any(task.is_required for task in patches.tasks):
                return replace(start, tasks=patches.tasks, kept=kept)
            write(self._scratch, patches.edits)
            if imported:
                try:
                    patches.edits += self._derive(text, options, imported)
                except (ConfigError, PlanError) as error:
                    return replace(start, errors=[f"the imported patches cannot be converted: {error}"])
            if start.is_raise and (masks := node_mask_edits(stack.folder, self._render(text), self.meanings)):
                write(self._scratch, masks)
                patches.edits += masks
            plan, text = self._settle(patches, text)
            raised = edited_content(stack, self._read(text).cluster)
        file = File(_written_name(stack), content)
        edits = [Edit(file, file, File(file.name, raised))] * start.is_raise
        return replace(plan, edits=[*edits, *patches.edits], kept=kept)

    def _rewrite(self, text: str, options: RewriteOptions, imported: Rederivation | None) -> tuple[str, PatchChanges]:
        """Return the raised stack file, the edits of the patches that are not derived again, and all tasks."""
        stack, old = self.stack, self.start.old.topology
        if self.start.is_raise:
            text = with_contract(text, stack.cluster, old, options.contract, options.kept_parts)
        planner = PatchPlanner(stack.folder, old.versions.contract, self._render(text), self.meanings, self.others)
        patches = planner.plan(options, imported.files if imported else ())
        for step, nodes in imported.unconverted(options.contract).items() if imported else ():
            if not options.is_exempt(step.path):
                patches.tasks.append(ManualEdit.of_step(join_names(nodes, limit=3), step))
        return text, patches

    def _derive(self, text: str, options: RewriteOptions, imported: Rederivation) -> Iterator[Edit]:
        """Derive the patches for a stack without any new default, so that they neither take nor decline one."""
        old = imported.old.topology.versions.contract
        declinable = set(declinable_defaults(options.contract)) - set(declinable_defaults(old))
        defaults = (default.name for default in NEW_DEFAULTS if default.name in declinable)
        declined = sorted({*load_topology(self._read(text)).versions.without_defaults, *defaults})
        topology = load_topology(self._read(with_declined_defaults(text, declined)))
        files = imported.derive(topology, self._scratch, options)
        return replacing_edits(self.stack.folder, imported.files, files, options.contract)

    def _settle(self, patches: PatchChanges, text: str) -> tuple[RaisePlan, str]:
        """Decline the new defaults, move the waivers, and check and compare the result."""
        start, rendered = self.start, self._render(text)
        declined = {
            default.name: default
            for difference in find_differences(self.meanings, _meanings_of(rendered))
            if (default := difference.default)
            and default.name in declinable_defaults(start.contract)
            and not start.is_accepted(difference)
        }
        if declined:
            text = with_declined_defaults(text, sorted({*rendered.topology.versions.without_defaults, *declined}))
        new, errors = self._check(text)
        if start.is_raise and (moved := with_moved_waivers(text, new.topology, (*errors, *new.warned))) != text:
            text, (new, errors) = moved, self._check(moved)
        meanings = _meanings_of(new)
        unbuilt = [
            f"{name}: its config cannot be built" for name in self.meanings if name not in meanings and not errors
        ]
        changed = [other.name for other in self.others if not other.is_unaffected(self.stack.patches, self._patches)]
        known = {(warning.check, warning.message) for warning in start.old.warned}
        plan = replace(
            start,
            tasks=patches.tasks,
            declined=[declined[name] for name in sorted(declined)],
            differences=find_differences(self.meanings, meanings),
            errors=[*map(str, errors), *unbuilt, *(f"the configs of stack {name} would change" for name in changed)],
            warnings=[str(item) for item in new.warned if item.check and (item.check, item.message) not in known],
        )
        return plan, text

    @property
    def _patches(self) -> Path:
        return self._scratch / "patches"

    def _read(self, text: str) -> StackFile:
        (self._scratch / self.stack.path.name).write_bytes(text.encode())
        return read(self.stack.name, self._scratch)

    def _render(self, text: str) -> Plan:
        return unchecked_plan(load_topology(self._read(text)), self._patches)[0]

    def _check(self, text: str) -> tuple[Plan, Sequence[Finding]]:
        try:
            stack = self._read(text)
            return make_plan(stack.cluster, patches=self._patches, stack=stack.name), ()
        except PlanError as error:
            return error.plan or self._render(text), error.findings


def _written_name(stack: StackFile) -> str:
    """Return the stack file's name, or the path of its target if it is a symlink."""
    return str(stack.path.resolve()) if stack.path.is_symlink() else stack.path.name


def _meanings_of(plan: Plan) -> dict[str, Meaning]:
    """Return the meaning of each config that can be built, by node name."""
    nodes = (node for node in plan.topology.nodes if node.name in plan.patches)
    finals = (build_shared_config(plan.topology, node, plan.patches[node.name]) for node in nodes)
    return {final.node.name: meaning(final.documents) for final in finals if isinstance(final, FinalConfig)}
