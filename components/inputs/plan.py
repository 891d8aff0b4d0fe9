"""Read and validate a cluster's config and render its patches, before any resource is registered."""

import json
import os
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pulumi

from talos_stacks.findings import Finding, FindingsError, plural
from talos_stacks.machineconfig import PlanError, make_plan, plan
from talos_stacks.machineconfig.checks import check_secret_values, split_findings
from talos_stacks.machineconfig.kubernetes_secrets import secret_objects
from talos_stacks.machineconfig.layers import find_orphaned_patches, find_orphaned_sources
from talos_stacks.machineconfig.manifests import bootstrap_objects
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.placeholder import resolve_patch_secrets
from talos_stacks.machineconfig.sources import NO_PATCHES, ProgramPatches
from talos_stacks.migration.secrets_source import SecretsSource, as_import, check_rebuildable, secrets_source
from talos_stacks.migration.validation import validate_stack
from talos_stacks.platforms.bare_metal.servers import check_redfish_extra
from talos_stacks.project import PROJECT as NAMESPACE
from talos_stacks.project.secret_files import SecretFileError, read_secret_file
from talos_stacks.state.known_findings import KnownFindings
from talos_stacks.state.provider_environment import conflicting_variables
from talos_stacks.topology import Node, Topology, stackfile
from talos_stacks.topology.hints import WRONG_DEPTH
from talos_stacks.topology.platforms import PLATFORMS as KINDS
from talos_stacks.topology.platforms import platform_secrets
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY, RECOVERED_SECRETS_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY
from talos_stacks.topology.stackfile.layers import Layer, has_extends
from talos_stacks.topology.stackfile.reading import merge_in_folder
from talos_stacks.topology.stackfile.syntax import InvalidKeysError
from talos_stacks.topology.unknown_values import ALL_KNOWN, UnknownValues

from ..changes.analysis import ERRORS, WARNINGS, analyze, describe
from ..changes.change import StackChange
from ..changes.network import check_firewall_lockout
from ..nodes import PLATFORMS
from ..nodes.base import SecretInputs
from ..runtime.confirmed_inputs import bind_input, bind_plan, bind_program, bind_rendering
from ..runtime.instructions import is_rebuilding
from ..runtime.messages import address_messages, log_note
from ..runtime.providers import check_lifecycle_plugin, has_provider
from ..runtime.registry import current_program
from .patches import PatchesInput, read_patches
from .project_folder import project_folder, reject_newer_project

_FORMAT_CHECKS = ("form-of-contract", "document-and-field", "host-name", "json-patch", "kernel-arguments")
"""The checks that a patch for an older contract fails. They run before the contract is compared with the state."""
_CONTRACT_NOTE = (
    "if you changed versions.contract of a deployed cluster, restore it and run `talos-stacks raise-contract`"
)
_HIDDEN_REASON = (
    "fails with the real value of one of its secrets (the reason is not shown, as it could contain the value)"
)


@dataclass(frozen=True)
class RenderedStack(plan.Plan):
    """A validated topology with its rendered patches, in which placeholders stand for secrets.

    ``warned`` has the findings that wait for the state, which decides whether they are errors.
    """

    config: pulumi.Config
    """The config namespace with the secrets that patches and platforms use."""
    secrets_source: SecretsSource | None
    """The source from which the machine secrets are imported. A relative path starts at the project's folder."""
    settings: Mapping[str, Any] = field(default_factory=dict, kw_only=True, repr=False)
    """The cluster in stack file form, with its shared settings."""
    program_patches: ProgramPatches = field(default_factory=dict, kw_only=True, repr=False)
    """The patches that the program has passed."""
    unknown_patches: frozenset[Patch] = field(default=frozenset(), kw_only=True, repr=False)
    """The rendered patches that would differ with other values for the unknown ones in `data`."""
    dependencies: Collection[pulumi.Resource] = field(default=(), kw_only=True, repr=False)
    """The program's resources that must outlive the nodes, because the topology has values from them."""
    machines: Mapping[str, pulumi.CustomResource] = field(default_factory=dict, kw_only=True, repr=False)
    """The machines that the program has created, by node name."""
    secret_files: Mapping[str, str] = field(default_factory=dict, kw_only=True, repr=False)
    """The values of the secrets that are in encrypted files, by name. ``config`` has only a reference to each."""

    def secret(self, name: str) -> pulumi.Output[str]:
        """Return the value of a secret that a patch uses."""
        if name in self.secret_files:
            return pulumi.Output.secret(self.secret_files[name])
        return self.config.require_secret(name)

    @property
    def unknown(self) -> UnknownValues:
        """The values in ``settings`` that only substitute for Outputs."""
        return self.topology.unknown

    def has_unknown(self, patches: Sequence[Patch]) -> bool:
        unknown = self.unknown
        return bool(unknown) and any(patch in self.unknown_patches or unknown.is_in(patch.text) for patch in patches)

    def filled_patches(self, node: Node) -> pulumi.Input[Sequence[Patch]]:
        """Return a node's patches with the secret values filled in. The result is secret if any patch is."""
        patches = self.patches[node.name]
        if self.has_unknown(patches) or self.unknown.is_in(self.topology.endpoint):
            return _unknown_secret()
        keys = sorted(frozenset().union(*(patch.secrets for patch in patches)))
        if not keys:
            return patches

        def fill_and_check(values: dict[str, str]) -> Sequence[Patch]:
            with_secrets = [resolve_patch_secrets(patch, values) for patch in patches]
            if errors := check_secret_values(self.topology, {node.name: with_secrets}, _HIDDEN_REASON):
                raise pulumi.RunError(str(FindingsError(errors)))
            return with_secrets

        secrets = {key: self.secret(key) for key in keys}
        return pulumi.Output.secret(pulumi.Output.all(**secrets).apply(fill_and_check))


def filled_secrets(stack_plan: RenderedStack) -> SecretInputs:
    return _fill(
        stack_plan, stack_plan.secret_manifests, secret_objects, secret_objects(stack_plan.secret_manifests, {})
    )


def filled_bootstrap_manifests(stack_plan: RenderedStack) -> dict[str, pulumi.Output[str]]:
    """Return the objects of each manifest that belongs to the bootstrap only, as secret JSON."""
    filled = _fill(stack_plan, stack_plan.bootstrap_manifests, bootstrap_objects, stack_plan.bootstrap_objects)
    return {name: pulumi.Output.secret(objects.apply(json.dumps)) for name, objects in filled.items()}


def _fill(
    stack_plan: RenderedStack,
    patches: Sequence[Patch],
    parse: Callable[[Sequence[Patch], Mapping[str, str]], Mapping[str, Any]],
    unfilled: Mapping[str, Any],
) -> dict[str, pulumi.Output[Any]]:
    """Parse patches with the values of their secrets. ``unfilled`` is the result of ``parse`` without values."""

    def fill(values: Mapping[str, Any]) -> Mapping[str, Any]:
        try:
            return parse(patches, values) if values else unfilled
        except FindingsError as error:
            raise pulumi.RunError("\n".join(error.lines)) from None

    secrets = {key: stack_plan.secret(key) for patch in patches for key in patch.secrets}
    filled = _unknown_secret() if stack_plan.has_unknown(patches) else pulumi.Output.from_input(secrets).apply(fill)
    return {key: filled[key] for key in unfilled}


def _unknown_secret() -> pulumi.Output[Any]:
    return pulumi.Output.secret(pulumi.UNKNOWN)


def default_config() -> pulumi.Config:
    """Return the ``talos-stacks`` config namespace, or the project's if only that describes a cluster or foundation."""
    candidates = pulumi.Config(NAMESPACE), pulumi.Config()
    for config in candidates:
        values = (pulumi.runtime.get_config(config.full_key(key)) for key in ("cluster", "foundation"))
        if any(str(value).lstrip().startswith("{") for value in values):
            return config
    return candidates[0]


def prepare(
    config: pulumi.Config,
    other_errors: Sequence[str] = (),
    *,
    topology: Mapping[str, object],
    patches: PatchesInput = NO_PATCHES,
    opts: pulumi.ResourceOptions | None = None,
    unknown: UnknownValues = ALL_KNOWN,
    is_draft: bool = False,
) -> RenderedStack:
    """Validate a cluster and render its patches. Log the warnings, or raise one ``pulumi.RunError`` with all errors.

    ``other_errors`` come from other parts of the stack file. ``opts`` may hold the platform's provider. Findings about
    the ``unknown`` values are left out. A draft only raises the errors, because a call with the real values follows.
    """
    reject_newer_project()
    file = read_stack_file()
    bind_program(file)
    raw = with_shared_settings(topology)
    texts, patch_errors = read_patches(patches, project_folder())
    validation = validate_stack(
        raw, project_folder(), _validated_secrets(config), stack=pulumi.get_stack(), unknown=unknown, patches=texts
    )
    rendered = validation.plan
    errors: list[Finding | str] = [*other_errors, *patch_errors, *validation.errors, *check_lifecycle_plugin()]
    if rendered is not None:
        credentials, variables = _platform_requirements(rendered.topology, opts)
        errors += missing_secrets(config, {**rendered.needed_secrets, **credentials})
        errors += check_redfish_extra(rendered.topology)
        errors += check_rebuildable(rendered.topology) if is_rebuilding(config) else ()
        errors += check_environment(variables, os.environ)
    if rendered is None or errors:
        raise pulumi.RunError(unknown.mask(str(validation_error(errors))))
    if texts:  # With unknown values, the rendered patches cannot be bound.
        bind_input("a patch of the program", texts)
    if not (is_draft or unknown):
        bind_plan(raw, rendered, validation.secrets_source)
    if not is_draft:
        _log_warnings(rendered.topology, validation.warnings, file)
    desired, source = rendered.topology, validation.secrets_source
    if is_rebuilding(config):
        desired = as_import(desired)
        source = secrets_source(desired, project_folder(), {MACHINE_SECRETS_KEY: config.get(RECOVERED_SECRETS_KEY)})
    return RenderedStack(
        desired,
        rendered.schematics,
        rendered.patches,
        config,
        source,
        settings=raw,
        program_patches=texts,
        unknown_patches=validation.unknown_patches,
        warned=tuple(finding for finding in validation.warnings if finding.blocks_if_new),
        secret_manifests=rendered.secret_manifests,
        bootstrap_manifests=rendered.bootstrap_manifests,
        secret_files=_read_secret_files(config, rendered.secrets),
    )


def _log_warnings(topology: Topology, found: Sequence[Finding], file: stackfile.StackFileContents | None) -> None:
    warnings: list[Finding | str] = [finding for finding in found if not finding.blocks_if_new]
    warnings += [*find_orphaned_patches(topology, project_folder()), *check_firewall_lockout(topology)]
    warnings += file.emptied if file else ()
    for warning in warnings:
        pulumi.log.warn(str(_with_line(warning)))


def render_patches(
    topology: Mapping[str, object], config: pulumi.Config, patches: PatchesInput = NO_PATCHES
) -> RenderedStack:
    """Validate and render only what machine configs need, without the platform's credentials or the machine secrets."""
    address_messages()
    reject_newer_project()
    texts, patch_errors = read_patches(patches, project_folder())
    root = project_folder() / "patches"
    try:
        # Only a Cluster can create the Secrets.
        rendered = make_plan(
            topology, patches=root, program_patches=texts, inline_secrets=True, stack=pulumi.get_stack()
        )
    except PlanError as error:
        missing = missing_secrets(config, error.plan.secrets) if error.plan else ()
        raise validation_error([*patch_errors, *error.findings, *missing]) from None
    errors: list[Finding | str] = [*patch_errors, *missing_secrets(config, rendered.secrets)]
    if errors:
        raise validation_error(errors)
    bind_rendering(topology, rendered)
    for warning in (*rendered.warnings, *find_orphaned_sources(rendered.topology, texts, project_folder())):
        pulumi.log.warn(str(warning))
    files = _read_secret_files(config, rendered.secrets)
    return RenderedStack(rendered.topology, rendered.schematics, rendered.patches, config, None, secret_files=files)


def require_secrets(config: pulumi.Config, wanted: Mapping[str, str]) -> dict[str, str]:
    """Return the values of those secrets that are in files. Raises ``pulumi.RunError`` if any secret is not set."""
    if errors := missing_secrets(config, wanted):
        raise validation_error(errors)
    return _read_secret_files(config, wanted)


def _read_secret_files(config: pulumi.Config, names: Iterable[str]) -> dict[str, str]:
    """Decrypt the secrets that are in files. Raises one ``pulumi.RunError`` with all errors."""
    values: dict[str, str] = {}
    errors: list[str] = []
    for name in names:
        try:
            if (value := read_secret_file(config.get(name) or "", project_folder())) is not None:
                values[name] = value
        except SecretFileError as error:
            errors.append(f"{config.full_key(name)}: {error}")
    if errors:
        raise validation_error(errors)
    return values


def read_secrets_source(topology: Topology, config: pulumi.Config) -> SecretsSource | None:
    return secrets_source(topology, project_folder(), _validated_secrets(config))


def _validated_secrets(config: pulumi.Config) -> dict[str, str]:
    keys = (MACHINE_SECRETS_KEY, BOOTSTRAP_TOKEN_KEY)
    return {key: value for key in keys if (value := config.get(key)) is not None}


def _platform_requirements(
    topology: Topology, opts: pulumi.ResourceOptions | None
) -> tuple[Mapping[str, str], Mapping[str, str | None]]:
    """Return the platform's config secrets, and the environment variables that must not override its provider."""
    kind = topology.platform.kind
    module, needed_by = PLATFORMS[kind](), f"platform {kind}"
    if opts and (provider := KINDS[kind].provider) and has_provider(opts, provider.package):
        return dict.fromkeys(module.lifecycle_secrets(topology), needed_by), {}
    return dict.fromkeys(platform_secrets(topology), needed_by), module.environment(topology)


def new_findings(known: KnownFindings) -> list[Finding]:
    """Return the plan's findings that the deployed cluster does not have, and log the others as warnings."""
    instructions = current_program().instructions
    adds_nothing = instructions.is_deletion_check or instructions.is_rehearsal_base
    errors, warnings = split_findings(known.plan.warned, lambda finding: adds_nothing or known.has(finding))
    for warning in warnings:
        pulumi.log.warn(str(_with_line(warning)))
    return errors


def check_changes(edits: StackChange, other_errors: Iterable[Finding | str]) -> None:
    """Raise one ``pulumi.RunError`` with all changes that the running cluster cannot make, or log warnings and notes.

    ``other_errors`` holds the platform's errors.
    """
    # The substitute of a deployed value is that value, so a finding that only mentions it is true.
    certain = edits.topology.unknown.invented.certain
    if errors := certain([*analyze(edits, ERRORS), *other_errors]):
        raise validation_error(errors)
    for warning in certain(analyze(edits, WARNINGS)):
        pulumi.log.warn(str(_with_line(warning)))
    for note in certain(describe(edits)):
        log_note(note)


def validation_error(faults: Iterable[Finding | str]) -> pulumi.RunError:
    """Return the exception that ends an update with a list of errors, before anything has changed."""
    faults = tuple(faults)
    lines = tuple(dict.fromkeys(str(_with_line(fault)) for fault in faults))
    machines = current_program().machines
    outcome = "only the program's machines were changed" if machines and machines.has_changed else "nothing was changed"
    summary = f"{plural(len(lines), 'error')}; {outcome}"
    has_format_error = any(isinstance(fault, Finding) and fault.check in _FORMAT_CHECKS for fault in faults)
    note = [_CONTRACT_NOTE] if has_format_error else []
    return pulumi.RunError("\n".join([summary, *(f"  {line}" for line in lines), *note]))


def read_stack_file() -> stackfile.StackFileContents | None:
    """Return the stack's file, if the project has it. Raises ``pulumi.RunError`` for keys that Pulumi would drop."""
    try:
        file = stackfile.read(pulumi.get_stack(), project_folder())
    except InvalidKeysError as error:
        raise validation_error(error.lines) from None
    except stackfile.NoStackError, stackfile.StackFileError:  # Pulumi got the config from elsewhere
        return None
    if ignored := stackfile.project_file_errors(project_folder(), file.config):
        raise validation_error(map(str, ignored))
    if file.inherited:
        current_program().origins = file.origins
    return file


def with_shared_settings(cluster: Any) -> Any:
    """Return a raw cluster, merged with the files that it extends. Raises ``pulumi.RunError``."""
    if not has_extends(cluster):
        return cluster
    try:
        merged = merge_in_folder(Layer("", cluster), project_folder())
    except stackfile.StackFileError as error:
        raise validation_error(error.lines) from None
    if merged.misread:
        raise validation_error(merged.misread)
    program = current_program()
    program.origins = program.origins or merged.origins
    return merged.values


def _with_line(error: Finding | str) -> Finding | str:
    """Add the file and line where the path is not enough: with shared settings, and for a misplaced key."""
    if isinstance(error, str):
        return error
    if origins := current_program().origins:
        return origins.locate(error)
    if error.message != WRONG_DEPTH or not (file := read_stack_file()):
        return error
    return file.origins.locate(error) if error.location.path in file.lines else error


def check_environment(expected: Mapping[str, str | None], environment: Mapping[str, str]) -> list[str]:
    """Return an error for each environment variable that would override the stack file. Values are never shown."""
    return [
        f"the environment variable {name} conflicts with the stack file; unset it, as only the stack file may"
        " configure the provider"
        for name in conflicting_variables(expected, environment)
    ]


def read_config_object(config: pulumi.Config, key: str) -> object:
    """Return the value of a config key, or None if it is not set. Raises ``pulumi.RunError`` if it holds a secret."""
    if pulumi.runtime.is_config_secret(config.full_key(key)):
        raise pulumi.RunError(
            f"{key}: contains an encrypted value, which would make all of it secret; set that value as a separate"
            ' config key (`talos-stacks pulumi config set --secret`) and read it in a patch with secret("key")'
        )
    return config.get_object(key)


def missing_secrets(config: pulumi.Config, wanted: Mapping[str, str]) -> list[str]:
    """Return an error for each secret that is not set. ``wanted`` maps each key to the patch or platform needing it."""
    prefix = "" if config.name == pulumi.get_project() else f"{config.name}:"
    return [
        f"{config.full_key(key)}: {needed_by} needs this secret; set it with"
        f" `talos-stacks pulumi config set --secret {prefix}{key} --stack {pulumi.get_stack()}`"
        for key, needed_by in sorted(wanted.items())
        if config.get_secret(key) is None
    ]
