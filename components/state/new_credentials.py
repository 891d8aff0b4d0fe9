"""Keep a credential that cannot see the stack's resources out of the state. The next refresh would drop them all."""

from collections.abc import Sequence

import pulumi

from talos_stacks.engine.credential_copies import StackCredentials, replaced_logins, with_inputs
from talos_stacks.engine.stack_errors import MANUAL, REPLACE_HINT
from talos_stacks.platforms.trust import PlatformApi, with_deployed_api
from talos_stacks.state import Resource, StateIndex
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import PLATFORMS

from ..runtime.registry import current_program


async def check_new_credential(
    resources: Sequence[Resource], config: pulumi.Config, topology: Topology | None = None
) -> bool:
    """Return whether the config has another credential than the state. A foundation has no ``topology``.

    Raises ``pulumi.RunError`` if the platform denies that credential access to the stack's resources.
    """
    state = StateIndex(resources)
    logins = replaced_logins(state, await _configured(config, topology))
    if not logins or current_program().instructions.is_deletion_check:  # A destroy uses the state's credential.
        return False
    if topology and PlatformApi.of_topology(topology) != PlatformApi.of_topology(with_deployed_api(topology, state)):
        return True  # The credential is not meant for the server in the state.
    from talos_stacks.engine.credential_copies import find_access_problem

    problem = await find_access_problem(StateIndex.of_deployment(with_inputs({"resources": resources}, logins)))
    if problem and problem.is_denied:
        raise pulumi.RunError(f"nothing was changed, because the config's {problem.message}; {REPLACE_HINT} ({MANUAL})")
    if problem:
        pulumi.log.warn(f"the config's {problem.message}")
    return True


async def _configured(config: pulumi.Config, topology: Topology | None) -> StackCredentials:
    secrets = {}
    for name in PLATFORMS[topology.platform.kind if topology else "scaleway"].secrets:
        output = config.get_secret(name)
        if output is not None and (value := await output.future()):
            secrets[name] = value
    if topology:
        return StackCredentials(secrets, topology.platform.login_inputs())
    return StackCredentials(secrets)
