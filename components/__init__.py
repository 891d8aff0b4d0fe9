"""Pulumi components: the only code that registers resources.

``exports`` lists the public API. Start reading at ``cluster``, which creates all other components.

The package is imported as ``talos_stacks.components``, so its modules import each other relatively.
"""

from typing import TYPE_CHECKING

from talos_stacks.state.report import start_report

if TYPE_CHECKING:
    from .exports import *  # noqa: F403

if __name__ == "components":
    raise ImportError("import talos_stacks.components instead of components, which would load every class twice")

start_report()  # A program of the user's own can use any component, and its report must exist even if it is empty.
