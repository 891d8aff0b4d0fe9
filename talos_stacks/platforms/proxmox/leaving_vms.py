"""Check a VM's identity once more after its node's drain and reset, which can take long (ADR 76).

Pulumi deletes a node's Membership and then its VM, and runs nothing of the program between the two. So the program
passes the VMs to the lifecycle provider, in a function call. Unlike an input, that leaves no API token in the state.
"""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Self

from talos_stacks.core.errors import OperationError
from talos_stacks.platforms.clients import CHECKED_BY_PROGRAM, ProxmoxLogin, platform_client
from talos_stacks.platforms.proxmox.vm_guests import read_guest
from talos_stacks.platforms.proxmox.vm_identity import VmIdentity

GUARD_VMS = "talos-lifecycle:index:guardVms"
"""The token of that function. Its argument ``vms`` is the text of ``LeavingVms``."""


@dataclass(frozen=True)
class LeavingVms:
    """The VMs that the running update will delete, and the login that reads them."""

    login: ProxmoxLogin
    identities: Sequence[VmIdentity]

    @property
    def text(self) -> str:
        """The input of ``parse``. It contains the API token."""
        return json.dumps(asdict(self))

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read a ``text``."""
        fields = json.loads(text)
        return cls(ProxmoxLogin(**fields["login"]), [VmIdentity(**entry) for entry in fields["identities"]])

    async def require_own_vm(self, node: str) -> None:
        """Raise OperationError if Pulumi could delete another guest instead of a removed node's VM."""
        identity = next((identity for identity in self.identities if identity.node == node), None)
        if identity is None:
            return
        found = await read_guest(identity, platform_client(self.login, CHECKED_BY_PROGRAM))
        stopped = f"{node} has left the cluster, but guest {identity.vm_id} was not deleted"
        if found.error:
            raise OperationError(
                f"{stopped}, because it could not be read ({found.error}); remove that cause, and run the same command"
                " again"
            )
        if found.guest and (problem := identity.problem(found.guest)):
            raise OperationError(f"{stopped}: {node} {problem}")
