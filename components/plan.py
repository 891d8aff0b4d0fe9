"""Everything that can be known and said before the first resource: the stack's config, read, checked and rendered."""

import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import pulumi

from talos_stacks.findings import Finding
from talos_stacks.lifecycle.snapshots.settings import not_recipients
from talos_stacks.machineconfig import PlanError, make_plan, plan
from talos_stacks.machineconfig.checks import check_all
from talos_stacks.machineconfig.model import Patch, withheld
from talos_stacks.machineconfig.orphaned_patches import strays
from talos_stacks.machineconfig.placeholder import filled
from talos_stacks.migration.kubeadm.preflight_inputs import differences, not_carried, preflight_faults
from talos_stacks.migration.secrets_source import STORED, TOKEN, SecretsSource, secrets_source
from talos_stacks.project import PROJECT as NAMESPACE
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.platforms import PLATFORMS as KINDS

from .changes.analysis import Edits
from .changes.firewall_lockout import locked_out
from .nodes import PLATFORMS
from .nodes.base import HasProvider
from .providers import check_lifecycle_plugin, has_provider
from .state.endpoint_migration import check_proxy, found_by_nobody

PROJECT = Path.cwd()
"""The folder with the stack files, in which the engine starts the program."""
PATCHES = PROJECT / "patches"


@dataclass(frozen=True)
class Plan(plan.Plan):
    """A plan of this stack. Holds no secret: placeholders stand for them."""

    config: pulumi.Config
    """The stack's config, for the secrets that the patches ask for."""

    secrets_source: SecretsSource | None
    """What the machine secrets are imported from; a relative path starts at the checkout."""

    def filled_patches(self, node: Node) -> pulumi.Input[Sequence[Patch]]:
        """Return the node's patches with the values of their secrets; one in any makes all of them a secret."""
        patches = self.patches[node.name]
        keys = sorted(frozenset().union(*(patch.secrets for patch in patches)))
        if not keys:
            return patches

        def put_in(values: dict[str, str]) -> Sequence[Patch]:
            whole = [filled(patch, values) for patch in patches]
            if found := check_all(self.topology, {node.name: whole}, complete=False).found:
                raise _refused(found, patches)
            return whole

        secrets = {key: self.config.require_secret(key) for key in keys}
        return pulumi.Output.secret(pulumi.Output.all(**secrets).apply(put_in))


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
    beside: Sequence[str] = (),
    *,
    topology: Mapping[str, object] | None = None,
    opts: pulumi.ResourceOptions | None = None,
) -> Plan:
    """Validate a cluster and render its patches. Log the warnings, or raise one ``pulumi.RunError`` with all errors.

    Args:
        config: The config namespace with the secrets.
        beside: Errors from other parts of the stack file, to report together with the cluster's.
        topology: The topology in stack file form. By default it is read from the config key ``cluster``.
        opts: The cluster's resource options, which may hold the platform's provider.
    """
    made, found = _made(described(config, "cluster") if topology is None else topology)
    faults = [*beside, *found, *check_lifecycle_plugin()]
    imported = read_secrets_source(made.topology, config) if made else None
    faults += map(str, imported.faults if imported else ())
    if made is not None:
        platform_secrets, variables = _platform_requirements(made.topology, opts)
        faults += missing_secrets(config, {**made.secrets, **platform_secrets})
        faults += map(str, (*not_recipients(made.topology.backup), *preflight_faults(made.topology, PROJECT)))
        faults += [*found_by_nobody(made.topology), *check_proxy(made.topology)]
        faults += contradictions(variables, os.environ)
    if made is None or faults:
        raise refuse(faults)
    of_others = (*strays(made.topology, PROJECT), *locked_out(made.topology), *not_carried(made, PROJECT))
    for warning in (*made.warnings, *(imported.warnings if imported else ()), *of_others):
        pulumi.log.warn(str(warning))
    if otherwise := differences(made.topology, PROJECT):
        pulumi.log.info(otherwise)
    return Plan(made.topology, made.schematics, made.patches, config, imported)


def render_patches(topology: Mapping[str, object], config: pulumi.Config) -> Plan:
    """Validate and render only what machine configs need, without the platform's credentials or the machine secrets."""
    rendered, errors = _made(topology)
    errors += missing_secrets(config, rendered.secrets) if rendered else ()
    if rendered is None or errors:
        raise refuse(errors)
    for warning in rendered.warnings:
        pulumi.log.warn(warning)
    return Plan(rendered.topology, rendered.schematics, rendered.patches, config, None)


def read_secrets_source(topology: Topology, config: pulumi.Config) -> SecretsSource | None:
    """Read the source that ``secrets.importFrom`` names, if any."""
    secrets = {key: value for key in (STORED, TOKEN) if (value := config.get(key)) is not None}
    return secrets_source(topology, PROJECT, secrets)


def _platform_requirements(
    topology: Topology, opts: pulumi.ResourceOptions | None
) -> tuple[Mapping[str, str], Mapping[str, str | None]]:
    """Return the platform's config secrets, and the environment variables that must not override its provider."""
    kind = topology.platform.kind
    module, needed_by = PLATFORMS[kind](), f"platform {kind}"
    if opts and isinstance(module, HasProvider) and has_provider(opts, module.PROVIDER_PACKAGE):
        return dict.fromkeys(module.lifecycle_secrets(topology), needed_by), {}
    return dict.fromkeys(KINDS[kind].secrets, needed_by), module.environment(topology)


def accept(edits: Edits, beside: Iterable[Finding]) -> None:
    """Raise one ``pulumi.RunError`` with every edit that a living cluster cannot take; warn of what it will not do.

    ``beside`` is what the platform cannot do.
    """
    if faults := [*edits.refused, *beside]:
        raise refuse(map(str, faults))
    for warning in edits.warnings:
        pulumi.log.warn(str(warning))
    for note in edits.notes:
        pulumi.log.info(note)


def refuse(faults: Iterable[str]) -> pulumi.RunError:
    """Return the error that ends a run with every fault, before anything is changed."""
    lines = tuple(dict.fromkeys(faults))
    noun = "fault" if len(lines) == 1 else "faults"
    return pulumi.RunError("\n".join([f"{len(lines)} {noun}; nothing was changed", *(f"  {line}" for line in lines)]))


def contradictions(expected: Mapping[str, str | None], environment: Mapping[str, str]) -> list[str]:
    """Return a fault for each variable that sends the provider elsewhere than the stack says, without its value."""
    return [
        f"the environment variable {name} contradicts the stack file; unset it, the stack file alone says where to go"
        for name, value in expected.items()
        if environment.get(name, "") not in ("", value)
    ]


def _made(topology: object) -> tuple[plan.Plan | None, list[str]]:
    """Return the plan, as far as one can be made, and what is wrong with it."""
    try:
        return make_plan(topology, patches=PATCHES), []
    except PlanError as error:
        return error.plan, list(error.lines)


def described(config: pulumi.Config, key: str) -> object:
    """Return what the stack file has under a key, None without it. Raises ``pulumi.RunError`` for a secret in it."""
    if pulumi.runtime.is_config_secret(config.full_key(key)):
        raise pulumi.RunError(
            f"{key}: holds an encrypted value, so all of it would be a secret; set the value as a config key of its"
            ' own (`pulumi config set --secret`) and ask for it in a patch with secret("key")'
        )
    return config.get_object(key)


def missing_secrets(config: pulumi.Config, wanted: Mapping[str, str]) -> list[str]:
    """Return a fault for each secret that the stack does not have; ``wanted`` says who needs which."""
    prefix = "" if config.name == pulumi.get_project() else f"{config.name}:"
    return [
        f"{config.full_key(key)}: {user} needs this secret; set it with"
        f" `pulumi config set --secret {prefix}{key} --stack {pulumi.get_stack()}`"
        for key, user in sorted(wanted.items())
        if config.get_secret(key) is None
    ]


def _refused(found: Iterable[Finding], patches: Sequence[Patch]) -> pulumi.RunError:
    """Say where it fails with real secrets and did not without, not why: that could hold their values."""
    message = (
        "fails with the real value of a secret it asks for (the reason could contain the value, so it is not shown)"
    )
    places = (withheld(each, message, patches) for each in found if not each.place.is_in_a_stack_file)
    return pulumi.RunError("\n".join(dict.fromkeys(map(str, places))))
