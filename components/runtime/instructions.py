"""What a talos-stacks command asks of the program. No other module of the components reads an internal variable."""

import os
from dataclasses import dataclass
from typing import Self

import pulumi

from talos_stacks.core import internal_variables
from talos_stacks.topology.secret_names import RECOVERED_SECRETS_KEY


@dataclass(frozen=True)
class Instructions:
    """The values of the variables in ``talos_stacks.core.internal_variables``. Plain Pulumi sets none of them."""

    is_state_check: bool
    is_deletion_check: bool
    has_managed_port_forwards: bool
    confirmed_inputs: tuple[str, ...]
    unreachable_vms: frozenset[str]
    deadline: str = ""
    relays_messages: bool = False
    stacks_with_open_ports: frozenset[str] = frozenset()
    is_rehearsal_base: bool = False
    precedes_update: bool = False
    confirmed_drift: frozenset[str] | None = None

    @classmethod
    def from_environment(cls) -> Self:
        drift = os.environ.get(internal_variables.CONFIRMED_DRIFT)
        return cls(
            is_state_check=bool(os.environ.get(internal_variables.ONLY_STATE)),
            is_deletion_check=bool(os.environ.get(internal_variables.CHECK_DELETION)),
            has_managed_port_forwards=bool(os.environ.get(internal_variables.MANAGED_PORT_FORWARDS)),
            confirmed_inputs=tuple(os.environ.get(internal_variables.CONFIRMED_INPUTS, "").splitlines()),
            unreachable_vms=frozenset(os.environ.get(internal_variables.UNREACHABLE_VMS, "").split()),
            deadline=os.environ.get(internal_variables.DEADLINE, ""),
            relays_messages=bool(os.environ.get(internal_variables.RELAYS_MESSAGES)),
            stacks_with_open_ports=internal_variables.stacks_with_open_ports(),
            is_rehearsal_base=bool(os.environ.get(internal_variables.REHEARSAL_BASE)),
            precedes_update=bool(os.environ.get(internal_variables.PRECEDES_UPDATE)),
            confirmed_drift=None if drift is None else frozenset(drift.split()),
        )


def is_rebuilding(config: pulumi.Config) -> bool:
    """Return whether this update imports the stack's own running cluster."""
    return config.get(RECOVERED_SECRETS_KEY) is not None


def reject_leftover_key(config: pulumi.Config) -> None:
    """Raise ``pulumi.RunError`` if a complete state would still be rebuilt, which would skip a requested rotation."""
    if is_rebuilding(config):
        command = f"talos-stacks pulumi config rm {config.full_key(RECOVERED_SECRETS_KEY)} --stack {pulumi.get_stack()}"
        raise pulumi.RunError(f"the state is rebuilt, but the config still asks for that; run `{command}`")
