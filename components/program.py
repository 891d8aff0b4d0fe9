"""Run the Pulumi program: a foundation, a cluster, or both, as the stack file describes them."""

import gc


def main() -> None:
    """Register the stack's resources and export its outputs."""
    # Modules and outputs are numerous and long-lived, and form few cycles. With its default settings the garbage
    # collector takes a third of the program's time, and a fifth of the time of the imports below.
    gc.freeze()
    gc.set_threshold(1_000_000)

    import pulumi

    from .sdk_patches import hide_interrupt_traceback, leave_out_debug_data, make_urns_at_once, require_engine
    from .stack import assemble

    async def run() -> pulumi.Inputs:
        require_engine()
        return await assemble(pulumi.Config())

    hide_interrupt_traceback()
    leave_out_debug_data()
    make_urns_at_once()
    pulumi.run(run)
