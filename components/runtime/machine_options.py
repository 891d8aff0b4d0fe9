"""The resource options of a machine that the program creates itself."""

import pulumi

from .held_machines import HeldMachine, HeldMachines
from .registry import current_program


def machine_options(opts: pulumi.ResourceOptions | None = None) -> pulumi.ResourceOptions:
    """Return ``opts`` with what the resource of a node's ``machine`` needs. Create it before the cluster.

    Pulumi then changes the machine only when the cluster lets it. A replacement creates the new machine first, unless
    ``opts`` has ``delete_before_replace=True``.
    """
    return pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(transformations=[_hold]))


def _hold(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
    program = current_program()
    # The children of a machine inherit this transformation.
    if _hold not in (args.opts.transformations or ()) or program.cluster_name:
        return None
    held = program.machines = program.machines or HeldMachines()
    machine = held.machines[args.resource] = HeldMachine(args.props, args.opts)
    own = pulumi.ResourceOptions(
        depends_on=pulumi.Output.from_input(machine.released),
        hooks=held.hooks,
        delete_before_replace=machine.is_deleted_first,  # This overrides the provider's choice.
    )
    return pulumi.ResourceTransformationResult(args.props, args.opts.merge(own))
