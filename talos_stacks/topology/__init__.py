"""Read and validate the stack file. ``load`` returns a frozen ``Topology``, or raises all errors at once."""

from typing import TYPE_CHECKING

from talos_stacks.core.process import lazy_exports

if TYPE_CHECKING:
    from talos_stacks.topology.exports import *  # noqa: F403
else:
    # Commands that only need `stackfile` or `node_ranges` start without pydantic.
    __getattr__ = lazy_exports(__name__, f"{__name__}.exports")
