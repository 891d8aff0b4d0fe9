"""Stop an update that would give the readers of the repository a secret, unless that is deployed already."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

import pulumi

from talos_stacks.core.trees import walk
from talos_stacks.engine.passphrase import empty_passphrase
from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.migration.exposed_secrets import KeysInGit, plaintext_secrets
from talos_stacks.migration.restricted_secrets import program_credentials
from talos_stacks.state import Resource
from talos_stacks.state.known_findings import KnownFindings
from talos_stacks.topology.platforms.scaleway.foundation import SECRETS
from talos_stacks.topology.stackfile.syntax import short_key

from ..runtime.instructions import is_rebuilding
from ..runtime.registry import current_program
from .plan import RenderedStack, read_stack_file, validation_error
from .project_folder import project_folder


def check_cluster_secrets(plan: RenderedStack, known: KnownFindings, resources: Sequence[Resource]) -> None:
    """Raise ``pulumi.RunError`` for an empty passphrase, a plaintext secret, or a private key in Git."""
    if current_program().instructions.is_deletion_check or current_program().instructions.is_rehearsal_base:
        return
    topology = plan.topology
    lookups = dict.fromkeys(plan.needed_secrets, known.values.has_value)
    lookups |= dict.fromkeys(program_credentials(topology), partial(_is_in_state, resources))
    if is_rebuilding(plan.config):  # The cluster runs, but no state says with which values.
        lookups = {}
    is_deployed = bool(known.state.nodes) or is_rebuilding(plan.config)
    found = _find_in_stack_file(plan.config, lookups, is_deployed=is_deployed)
    keys = KeysInGit(project_folder())
    found += ((finding, is_deployed and keys.is_committed(finding, "HEAD")) for finding in keys.findings)
    _report((finding, is_known) for finding, is_known in found if not is_waived(topology, finding))


def check_foundation_secrets(config: pulumi.Config, resources: Sequence[Resource], *, is_deployed: bool) -> None:
    """Raise ``pulumi.RunError`` for an empty passphrase or a plaintext secret."""
    lookups = dict.fromkeys(SECRETS, partial(_is_in_state, resources))
    _report(_find_in_stack_file(config, lookups, is_deployed=is_deployed))


def _find_in_stack_file(
    config: pulumi.Config, lookups: Mapping[str, Callable[[str], bool]], *, is_deployed: bool
) -> list[tuple[Finding, bool]]:
    """Return each finding with whether it is deployed. ``lookups`` can tell that from the value of a secret."""
    stack = pulumi.get_stack()
    stored = file.config if (file := read_stack_file()) else {}
    by_key = {short_key(config.full_key(name)): lookup for name, lookup in lookups.items()}
    found = [
        (finding, is_deployed and (key not in by_key or by_key[key](str(stored[key]))))
        for key, finding in plaintext_secrets(stack, stored, by_key).items()
    ]
    return found + [(finding, is_deployed) for finding in empty_passphrase(stack, project_folder())]


def _report(found: Iterable[tuple[Finding, bool]]) -> None:
    found = list(found)
    if errors := [finding for finding, is_known in found if not is_known]:
        raise validation_error(errors)
    for finding, _ in found:
        pulumi.log.warn(str(finding))


def _is_in_state(resources: Sequence[Resource], credential: str) -> bool:
    """Search for the longest part that is spelled the same in JSON, in YAML and in a secrets.yaml."""
    part = max(re.findall(r"[\w+/=.-]+", credential, re.ASCII), key=len, default="")
    return any(isinstance(text, str) and part in text for _, text in walk(list(resources)))
