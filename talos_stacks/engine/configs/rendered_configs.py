"""Generate the final machine configs of a stack from its files, as a preview does."""

import difflib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.core.secrets.masking import add_secrets
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.findings import FindingsError, Path, plural
from talos_stacks.machineconfig import Patch, Plan, PlanError
from talos_stacks.machineconfig.final_config import (
    SampledPaths,
    argument_sources,
    generate_args,
    placeholder_config,
    sampled_paths,
    with_placeholders,
    with_samples,
)
from talos_stacks.machineconfig.kubernetes_secrets import Secrets, secret_objects
from talos_stacks.machineconfig.manifests import bootstrap_objects
from talos_stacks.machineconfig.placeholder import (
    machine_secrets,
    placeholder_bundle,
    placeholders_like,
    resolve_patch_secrets,
    with_all_markers,
)
from talos_stacks.machineconfig.plan import plan_from_sources, plan_with_unknown
from talos_stacks.machineconfig.provenance.origins import Origins, trace_origins
from talos_stacks.machineconfig.provenance.trace import Origin
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machinery import Bundle, ConfigError, GenerateArgs, generate_configuration
from talos_stacks.state.kept_settings import in_machine_zones, on_machine_platforms
from talos_stacks.topology import Node
lazy from talos_stacks.machineconfig.checks import check_secret_values
lazy from talos_stacks.state.deployed import DeployedState
lazy from talos_stacks.state.kept_settings import with_kept_behavior


def stack_file_origin(stack: StackFile, keys: Sequence[Path]) -> Origin:
    """Return the line of the first of these keys that the stack file or one of its shared files has."""
    if stack.has_own_program and not any(key in stack.lines for key in keys):
        return Origin("", title="the program's topology")
    key = next((key for key in keys if key in stack.lines), keys[-1])
    location = stack.origins.location_of(key)
    return Origin(location.file, location.line, folder="")


@dataclass(frozen=True)
class PreparedStack:
    """A validated stack, with either placeholder secrets or the real ones from its state."""

    file: StackFile
    plan: Plan
    bundle: Bundle = field(repr=False)
    values: Mapping[str, str] | None = field(default=None, repr=False)
    """The real secret values, by name. If None, the bundle contains placeholders too."""
    secret_values: tuple[str, ...] = field(default=(), repr=False)
    """All real secret values, including those that no patch uses any more but a node may still have."""

    @property
    def stack(self) -> str:
        return self.file.name

    def node(self, name: str) -> Node:
        """Return a node by name. Raises CliError with similar names."""
        names = [node.name for node in self.plan.topology.nodes]
        if name not in names:
            similar = difflib.get_close_matches(name, names, n=3, cutoff=0.5) or names[:5]
            raise CliError(f"stack {self.stack} has no node {name}; did you mean one of {', '.join(similar)}?")
        return self.plan.topology.node(name)

    def nodes(self, names: Sequence[str]) -> tuple[Node, ...]:
        """Return the named nodes, or all if none is named, in stack file order."""
        selected = {self.node(name).name for name in names}
        return tuple(node for node in self.plan.topology.nodes if not selected or node.name in selected)

    @property
    def uses_placeholders(self) -> bool:
        return self.values is None

    def with_secrets(self, state: DeployedState) -> PreparedStack:
        """Return a copy with the real secrets. Raises CliError if one is missing or makes a config invalid."""
        add_secrets(state.config.values())
        if errors := tuple(_secret_errors(self.plan, state)):
            raise _stack_error(self.file, errors)
        known = (*state.config.values(), *(value for value, _ in machine_secrets(state.bundle)))
        plan, _ = with_kept_behavior(on_machine_platforms(in_machine_zones(self.plan, state), state), state)
        return replace(self, plan=plan, bundle=state.bundle, values=state.config, secret_values=known)

    def patches(self, node: Node) -> tuple[Patch, ...]:
        """Return a node's rendered patches, in the order in which they apply."""
        patches = self.plan.patches[node.name]
        return patches if self.values is None else tuple(resolve_patch_secrets(patch, self.values) for patch in patches)

    def kubernetes_secrets(self) -> Secrets:
        """Return the Secrets that are written through the Kubernetes API. Raises FindingsError."""
        return secret_objects(self.plan.secret_manifests, self.values or {})

    def bootstrap_objects(self) -> list[dict[str, Any]]:
        """Return the objects that only a new cluster gets. Raises FindingsError."""
        manifests = bootstrap_objects(self.plan.bootstrap_manifests, self.values or {})
        return [item for objects in manifests.values() for item in objects]

    def final(self, node: Node) -> str:
        """Return a node's final machine config. Raises CliError."""
        try:
            return with_placeholders(generate_configuration(self._arguments(node)), self.sampled_paths(node))
        except ConfigError as error:
            raise self._config_error(node, error) from None

    def sampled_paths(self, node: Node) -> SampledPaths:
        """Return the fields of a node's config that Talos cannot decode with their placeholder. Raises ConfigError."""
        return sampled_paths(self.patches(node), partial(self._generate, node, self.bundle))

    def finals(self) -> dict[str, str]:
        return {node.name: self.final(node) for node in self.plan.topology.nodes}

    def works_with_talosctl(self, node: Node) -> bool:
        """Return whether talosctl accepts a node's patches too. It rejects deleting a key that does not exist."""
        try:
            generate_configuration(replace(self._arguments(node), tolerant=False))
        except ConfigError:
            return False
        return True

    def without_secrets(self, node: Node) -> str | None:
        """Return a node's machine config with placeholders for all secrets, or None if that is invalid."""
        try:
            return self._generate(node, placeholders_like(self.bundle), self.plan.patches[node.name])
        except ConfigError:
            return None

    def with_placeholders(self, node: Node) -> str | None:
        """Return ``without_secrets``, even if Talos could not decode a placeholder in it, or else None."""
        return placeholder_config(self.plan.topology, node, self.plan.patches[node.name], self.bundle)

    def _generate(self, node: Node, bundle: Bundle, patches: Sequence[Patch]) -> str:
        return generate_configuration(generate_args(self.plan.topology, node, patches, bundle))

    def origins(self, node: Node) -> Origins:
        """Return the origin of each value in a node's machine config. Raises CliError."""
        try:
            patches = with_samples(self.patches(node))
            return trace_origins(self._arguments(node), patches, self._stack_file_origins(node))
        except ConfigError as error:
            raise self._config_error(node, error) from None

    def _config_error(self, node: Node, error: ConfigError) -> CliError:
        has_real_secrets = not self.uses_placeholders and any(patch.is_secret for patch in self.patches(node))
        message = "the config is invalid with the real secret values; the reason is hidden, as it could contain one"
        return CliError(f"{node.name}: {message if has_real_secrets else self._mask_machine_secrets(str(error))}")

    def _mask_machine_secrets(self, text: str) -> str:
        for value, name in machine_secrets(self.bundle):
            text = text.replace(value, name)
        return with_all_markers(text)

    def _stack_file_origins(self, node: Node) -> dict[tuple[str | int, ...], Origin]:
        """Return the stack file lines behind the values that Talos generates from the topology."""
        sources = argument_sources(self.plan.topology, node)
        return {path: stack_file_origin(self.file, keys) for path, keys in sources.items()}

    def _arguments(self, node: Node) -> GenerateArgs:
        return generate_args(self.plan.topology, node, with_samples(self.patches(node)), self.bundle)


def prepare(
    stack: StackFile, state: DeployedState | None = None, *, before_checks: Callable[[Plan], object] | None = None
) -> PreparedStack:
    """Render and validate a stack. Without `state`, secrets are placeholders. Raises CliError with all errors.

    ``before_checks`` is that of ``plan_from_sources``.
    """
    cluster, sources = stack.cluster, Sources(stack.patches, stack.program_patches)

    def planning() -> Plan:
        if stack.unknown:
            return plan_with_unknown(cluster, sources, stack=stack.name, unknown=stack.unknown)[0]
        return plan_from_sources(cluster, sources, before_checks=before_checks, stack=stack.name)

    return prepare_with(planning, stack, state)


def prepare_with(planning: Callable[[], Plan], stack: StackFile, state: DeployedState | None) -> PreparedStack:
    """Prepare a stack from ``planning``, which returns the validated plan or raises PlanError."""
    try:
        plan = planning()
    except PlanError as error:
        raise _stack_error(stack, FindingsError(map(stack.origins.locate_if_shared, error.findings)).lines) from None
    prepared = PreparedStack(stack, plan, placeholder_bundle())
    return prepared.with_secrets(state) if state else prepared


def _stack_error(stack: StackFile, errors: Sequence[str]) -> CliError:
    subject = f"the program of {stack.name}" if stack.is_declared else stack.path.name
    lines = [f"{subject}: {plural(len(errors), 'error')}", *errors, *stack.program_hints]
    return CliError(stack.unknown.mask("\n".join(lines)))


def _secret_errors(plan: Plan, state: DeployedState) -> Iterator[str]:
    """Report secrets that are missing or make a config invalid. The reason is hidden, as it could contain the value."""
    for name, file in plan.secrets.items():
        if name not in state.config:
            hint = f"set it with `talos-stacks pulumi config set --secret {name} --stack STACK`"
            yield f"{file}: uses the secret {name}, which the stack does not have; {hint}"
    with_secrets = {
        name: [resolve_patch_secrets(patch, state.config) for patch in patches]
        for name, patches in plan.patches.items()
        if any(patch.is_secret for patch in patches)  # the other nodes have already been validated
    }
    if not with_secrets:
        return
    message = "is invalid with the real value of a secret; the reason is hidden, as it could contain the value"
    yield from dict.fromkeys(map(str, check_secret_values(plan.topology, with_secrets, message)))
