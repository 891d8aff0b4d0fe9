"""Store the topology of a program in the state, unless the commands can read it in the stack file."""

import json
from typing import Any

import pulumi

from talos_stacks.state.own_program import TOPOLOGY

from .plan import RenderedStack, default_config, read_config_object, with_shared_settings


def topology_output(plan: RenderedStack) -> dict[str, Any]:
    """Return the output of ``MachineSecrets``. It is secret, because a program may compute its `data` from anything."""
    if plan.settings == with_shared_settings(read_config_object(default_config(), "cluster")):
        return {}
    return {TOPOLOGY: pulumi.Output.secret(pulumi.UNKNOWN if plan.unknown else json.dumps(plan.settings, default=str))}
