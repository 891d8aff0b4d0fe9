"""A foundation, a cluster, or both, as the stack file describes them."""

import gc
import sys
from pathlib import Path

# Modules and outputs are many, live long and form few cycles: at its defaults the collector takes a third of the
# program's time, and a fifth of that of the imports below.
gc.freeze()
gc.set_threshold(1_000_000)

# The language host takes this folder off the path when this file returns. main() and the hooks import later than that.
sys.path.insert(0, str(Path(__file__).resolve().parent))

import pulumi  # noqa: E402

from components.sdk import hide_interrupt_traceback, leave_out_debug_data, make_urns_at_once, require_engine  # noqa: E402
from components.stack import assemble  # noqa: E402


async def main() -> pulumi.Inputs:
    """Load, assemble, export."""
    require_engine()
    return await assemble(pulumi.Config())


hide_interrupt_traceback()
leave_out_debug_data()
make_urns_at_once()
pulumi.run(main)
