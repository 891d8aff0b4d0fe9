"""Give the providers in the state the stack's current credentials.

A refresh and a destroy configure each provider from the state, and only an update stores new inputs there. But an
update that has failed needs a refresh first, and Pulumi lets no state migration change a provider.
"""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.core.errors import PulumiError
from talos_stacks.core.internal_variables import ONLY_STATE
from talos_stacks.engine.backend import MANUAL, REPLACE_HINT
from talos_stacks.engine.credential_access import AccessProblem, find_access_problem
from talos_stacks.engine.credential_copies import (
    Inputs,
    StackCredentials,
    own_providers,
    renewed_certificates,
    replaced_logins,
    with_inputs,
)
from talos_stacks.engine.lock_holders import require_unlocked
from talos_stacks.engine.ports.port_forwards import configured_cluster
from talos_stacks.engine.preview import run_program
from talos_stacks.engine.stack import PulumiStack, parse_json, project_name
from talos_stacks.findings import FindingsError
from talos_stacks.project import PROJECT
from talos_stacks.state import StateIndex
from talos_stacks.topology import load


@dataclass(frozen=True)
class OutdatedCredentials:
    """A decrypted state, and the inputs that its providers need, by URN."""

    deployment: Mapping[str, Any] = field(repr=False)
    logins: Mapping[str, Inputs] = field(repr=False)
    certificates: Mapping[str, Inputs] = field(repr=False)

    @property
    def description(self) -> str:
        """What the state lacks."""
        names = ["the platform's current credential"] if self.logins else []
        if self.certificates:
            names.append("a renewed Talos client certificate")
        return " and ".join(names)


def find_outdated(stack: PulumiStack) -> OutdatedCredentials | None:
    """Compare the state with the stack's config. Raises PulumiError unless a new credential can read the platform.

    Returns None if nothing differs, and also if the state cannot be decrypted, which Pulumi reports next.
    """
    deployment = _decrypted_deployment(stack)
    state = StateIndex.of_deployment(deployment)
    if not own_providers(state):
        return None
    stack.reject_newer_state(deployment)
    logins = _replaced_logins(stack, state)
    if logins:
        replaced = StateIndex.of_deployment(with_inputs(deployment, logins))
        if problem := asyncio.run(find_access_problem(replaced)):
            hint = REPLACE_HINT if problem.is_denied else "try again when the platform answers"
            raise PulumiError(
                f"the config of {stack.name} has another credential than its state, but {problem.message};"
                f" {hint} ({MANUAL})"
            )
    certificates = renewed_certificates(state)
    return OutdatedCredentials(deployment, logins, certificates) if logins or certificates else None


def store_credentials(stack: PulumiStack) -> list[str]:
    """Replace the outdated credentials in the state, and return one line per action. Raises PulumiError."""
    outdated = find_outdated(stack)
    if outdated is None:
        return []
    require_unlocked(stack)
    lack = f"the state of {stack.name} lacks {outdated.description}"
    if outdated.deployment.get("pending_operations"):  # An import would drop them, and their orphans would stay.
        raise PulumiError(f"{lack}, and an update was interrupted; run `talos-stacks recover --stack {stack.name}`")
    if _decrypted_deployment(stack).get("resources") != outdated.deployment["resources"]:
        raise PulumiError(f"{lack}, but has just changed; run this command again")
    stack.import_state(with_inputs(with_inputs(outdated.deployment, outdated.logins), outdated.certificates))
    return [f"stored {outdated.description} in the state"]


def find_credential_problem(stack: PulumiStack) -> AccessProblem | None:
    """Return why the credential in the stack's config cannot be used, or None if the platform accepts it."""
    deployment = _decrypted_deployment(stack)
    state = StateIndex.of_deployment(deployment)
    if not own_providers(state):
        return None
    current = StateIndex.of_deployment(with_inputs(deployment, _replaced_logins(stack, state)))
    return asyncio.run(find_access_problem(current))


def unstored_logins(stack: PulumiStack) -> dict[str, Inputs]:
    """Return the logins that `store_credentials` would give the providers, by URN."""
    state = StateIndex.of_deployment(_decrypted_deployment(stack))
    return _replaced_logins(stack, state) if own_providers(state) else {}


def _decrypted_deployment(stack: PulumiStack) -> Mapping[str, Any]:
    result = stack.run("stack", "export", "--show-secrets")
    return {} if result.returncode else parse_json(result.stdout).get("deployment") or {}


def _replaced_logins(stack: PulumiStack, state: StateIndex) -> dict[str, Inputs]:
    secrets = _configured_secrets(stack)
    identity = _openstack_identity(stack) if "openstackSecret" in secrets else {}
    return replaced_logins(state, StackCredentials(secrets, identity))


def _configured_secrets(stack: PulumiStack) -> dict[str, str]:
    """A user's own program may keep them in its project's namespace."""
    config = stack.config("--show-secrets")
    secrets = {}
    for prefix in (f"{project_name(stack.folder)}:", f"{PROJECT}:"):
        for key, entry in config.items():
            if key.startswith(prefix) and entry.get("value"):
                secrets[key.removeprefix(prefix)] = entry["value"]
    return secrets


def _openstack_identity(stack: PulumiStack) -> Mapping[str, str]:
    """Return who logs in. If a user's program builds the topology, only that program knows."""
    with suppress(FindingsError):  # The program reports an invalid stack file.
        cluster = configured_cluster(stack)
        if cluster is None:
            return run_program(stack, ["preview"], {ONLY_STATE: "yes"})[1].openstack_identity
        return load(cluster).platform.login_inputs()
    return {}
