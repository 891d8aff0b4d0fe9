"""Say in a preview which values are unknown, and which checks therefore wait for the update."""

from collections.abc import Sequence

import pulumi

from talos_stacks.engine.invocation import option_values
from talos_stacks.findings import format_path
from talos_stacks.state.report import ProgramReport, send
from talos_stacks.topology.unknown_values import OutputKind, UnknownValues

from ..runtime.messages import name_list
from ..runtime.registry import current_program

_ADDRESS_CHECKS = ("networks and duplicate addresses", "address changes", "routes")
_CHECKS = {
    OutputKind.ADDRESS: _ADDRESS_CHECKS,
    OutputKind.ADDRESS_PER_FAMILY: _ADDRESS_CHECKS,
    OutputKind.LINK_ADDRESS: _ADDRESS_CHECKS,
    OutputKind.NODE_NETWORK: _ADDRESS_CHECKS,
    OutputKind.PUBLIC_ADDRESS: ("routes", "the platform's network"),
    OutputKind.NETWORK: ("firewall access",),
    OutputKind.ID: ("the platform's network",),
    OutputKind.NAME: ("the platform's network",),
}


def announce_unknown(unknown: UnknownValues, secrets: Sequence[str]) -> None:
    """Log one note, and keep invented values out of later messages. Raises ``pulumi.RunError`` for --save-plan."""
    if not (unknown or secrets):
        return
    current_program().unknown = unknown
    names = name_list([*map(format_path, unknown.paths), *secrets])
    # The values decide more than inputs, such as whether a node moves, and a plan cannot leave that open.
    send(ProgramReport(unplannable=["depends on Outputs that are not known yet"]))
    stack = pulumi.get_stack()
    if plans := option_values("--save-plan", stack=stack):
        raise pulumi.RunError(
            f"--save-plan {plans[-1]}: only the update knows {names}, so it might not follow this plan; save it with"
            f" `talos-stacks preview --stack {stack} --plans DIR`, or update without a plan"
        )
    checks = [check for kind in unknown.paths.values() for check in _CHECKS.get(kind, ())]
    if ("endpoint",) in unknown.paths or ("network", "vip") in unknown.paths:
        checks.append("another cluster at the endpoint")
    checks.append("the machine configs with these values")
    pulumi.log.info(
        f"not known yet: {names}. The update runs the checks that wait for them before it configures any node:"
        f" {', '.join(dict.fromkeys(checks))}"
    )
