"""Stop an update that would give the readers of the repository a secret, unless that is deployed already."""

from base64 import b64encode
from collections.abc import Sequence
from functools import partial

import pulumi

from talos_stacks.exposed_secrets import keys_in_git, plaintext_secrets
from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.pulumi_cli.passphrase import describe_empty_passphrase
from talos_stacks.pulumi_state import Resource
from talos_stacks.restricted_secrets import program_credentials
from talos_stacks.topology.stackfile.values import short_key
from talos_stacks.utilities.trees import walk

from ..inputs.plan import Plan, read_stack_file, validation_error
from ..inputs.project_folder import project_folder


def check_exposed_secrets(plan: Plan, resources: Sequence[Resource], *, is_deployed: bool) -> None:
    """Raise ``pulumi.RunError`` for an empty passphrase, a plaintext secret or a private key in Git."""
    stack, topology = pulumi.get_stack(), plan.topology
    errors: list[Finding | str] = []
    warnings: list[Finding | str] = []
    of_stack = warnings if is_deployed else errors
    if problem := describe_empty_passphrase(stack, project_folder()):
        of_stack.append(problem)
    waived = partial(is_waived, topology)
    of_stack += (key for key in keys_in_git(project_folder(), topology.secrets.import_from) if not waived(key))
    config = file.config if (file := read_stack_file()) else {}
    names = (short_key(plan.config.full_key(name)) for name in (*plan.secrets, *program_credentials(topology)))
    for name, finding in plaintext_secrets(stack, config, names).items():
        if not waived(finding):
            (warnings if is_deployed and _is_in_state(str(config[name]), resources) else errors).append(finding)
    if errors:
        raise validation_error(errors)
    for warning in warnings:
        pulumi.log.warn(str(warning))


def _is_in_state(value: str, resources: Sequence[Resource]) -> bool:
    """A value of several lines is indented in a machine config, and one in a Kubernetes Secret is encoded."""
    spellings = max(value.split(), key=len, default=""), b64encode(value.encode()).decode()
    texts = (text for _, text in walk(list(resources)) if isinstance(text, str))
    return any(spelling in text for text in texts for spelling in spellings)
