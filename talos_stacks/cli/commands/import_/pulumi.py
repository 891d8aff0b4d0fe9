"""`talos-stacks import pulumi`: import from the state of another Pulumi program."""

from typing import Any

from talos_stacks.cli.commands.import_ import tofu
from talos_stacks.cli.commands.import_.common import EXIT_CODES, import_options
from talos_stacks.cli.decorators import command
from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError
from talos_stacks.core.trees import walk
from talos_stacks.migration.shapes import Required, list_of, record, shape_errors
from talos_stacks.migration.sources import resources as pulumi_resources
from talos_stacks.migration.sources import resources as talos_provider
from talos_stacks.migration.sources.secrets import SourceSecrets
from talos_stacks.state import StateIndex, StateResource, is_secret

_RESOURCE = record(urn=Required(str), type=Required(str), inputs=dict, outputs=dict, propertyDependencies=dict)
_OPERATION = record(resource=Required(_RESOURCE))
_DEPLOYMENT = record(resources=Required(list_of(_RESOURCE)), pending_operations=list_of(_OPERATION))
_EXPORT = record(deployment=Required(_DEPLOYMENT))
_READ_KINDS = {*pulumi_resources.TOKENS, *talos_provider.NODE_KINDS}
_ABOUT = """Read the state of a Pulumi program that uses the Talos provider, as `pulumi stack export --show-secrets`
prints it. Each ConfigurationApply resource in it becomes a node. Use a pipe, so that no file with the
secrets remains.

With --adopt, the stack also takes over the OpenStack, Proxmox VE or Scaleway VMs in the state, by their
ids. Other resources are not imported."""
_EPILOG = f"""examples:
  pulumi stack export --show-secrets --cwd ../old | talos-stacks import pulumi - --stack prod
  pulumi stack export --show-secrets --cwd ../old | talos-stacks import pulumi - --stack prod --out . --adopt

{EXIT_CODES}"""


@command(
    "pulumi",
    short_help="import from the state of a Pulumi program",
    help=_ABOUT,
    epilog=_EPILOG,
    options=tofu.StateOptions,
)
@tofu.state_options
@import_options()
def run(options: tofu.StateOptions) -> int:
    """Read the exported state and create the stack."""
    export = tofu.read_state(options.file)
    hint = tofu.pulumi_hint(options, export)
    if isinstance(export, dict) and "checkpoint" in export:
        raise CliError(f"{options.file} is a checkpoint file of a backend, which has its secrets encrypted; {hint}")
    if isinstance(export, dict) and "terraform_version" in export:
        raise CliError(f"{options.file} is an OpenTofu or Terraform state; pass it to `talos-stacks import tofu`")
    if any(shape_errors(export, _EXPORT)):
        raise CliError(f"{options.file} is not an exported Pulumi stack with resources; {hint}")
    try:
        state = _checked_state(options.file, export["deployment"], hint)
        # The outputs of the stack and of components may name an image that no node runs.
        entries = export["deployment"]["resources"]
        components = {StateResource.of(entry).urn for entry in entries if entry.get("custom") is False}
        resources = [pulumi_resources.convert(one) for one in state if one.exists and one.urn not in components]
        secrets = [secret for one in state for secret in pulumi_resources.secrets_of(one)]
    except (ValueError, TypeError, RecursionError):  # the parser's message may quote a secret
        raise CliError(f"{options.file} has a malformed resource or secret; {hint}") from None
    return tofu.import_resources(
        options,
        resources,
        f"if the state lacks the nodes' configs, {talos_provider.FROM_NODES}",
        SourceSecrets(secrets, options.plaintext),
        pulumi_resources.TOKENS,
    )


def _checked_state(file: str, deployment: dict[str, Any], hint: str) -> StateIndex:
    """Return the resources. Raises CliError if they cannot tell what the nodes run, or need no import."""
    state = StateIndex.of_deployment(deployment)
    if any(resource.type == tokens.CLUSTER for resource in state):
        raise CliError(
            f"{file} is the state of a talos-stacks stack, and two stacks must not manage one cluster;"
            " to move the stack, see docs/how-to/state.md#back-up-and-restore-the-state"
        )
    if any(is_secret(value) and "ciphertext" in value for _, value in walk(deployment)):
        raise CliError(f"{file} has its secrets encrypted, and the machine configs are among them; {hint}")
    pending = [StateResource.of(operation["resource"]) for operation in deployment.get("pending_operations") or ()]
    pending += [resource for resource in state if resource.is_pending_replacement]
    if urns := [resource.urn for resource in pending if pulumi_resources.kind_of(resource.type) in _READ_KINDS]:
        lines = [
            f"{file}: an update is running or was interrupted, so the state of these resources is not known",
            *dict.fromkeys(urns),
            "finish it in the old program with `pulumi refresh` and `pulumi up`, and export again",
            f"to get the configs without that, {talos_provider.FROM_NODES}",
        ]
        raise CliError("\n".join(lines))
    return state
