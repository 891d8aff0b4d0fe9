"""Build and operate Talos Linux Kubernetes clusters with Pulumi.

Any Pulumi program can declare a cluster::

    from talos_stacks import Cluster, ClusterArgs

    cluster = Cluster("main", ClusterArgs.from_config())

The components and their argument types are listed in ``components/exports.py``. They load on first use, so that the
commands start without the Pulumi SDK.

Existing projects call the functions below. Never add a submodule with one of their names: importing it would replace
the function.
"""

import runpy
from importlib import import_module
from types import ModuleType
from typing import TYPE_CHECKING

from talos_stacks.core import process
from talos_stacks.core.process import lazy_exports

if TYPE_CHECKING:
    from talos_stacks.components import *  # noqa: F403
else:
    __getattr__ = lazy_exports(__name__, f"{__name__}.components.exports")

process.complete_pulumi_sdk()  # here, because a program can fail before it uses a component


def program() -> None:
    """Run the standard Pulumi program: deploy what the stack file describes, and export the outputs."""
    _program_module().main()


def tune_process() -> None:
    """Speed up a Pulumi program that declares a large cluster. Call it before using any component.

    This changes the whole process: the garbage collector runs less often and not at exit, Ctrl-C prints no traceback,
    and the SDK sends no debug logs or stack traces unless ``TALOS_STACKS_DEBUG`` is set.
    """
    _program_module().tune_process()


def _program_module() -> ModuleType:
    return import_module("talos_stacks.components.program")


def provider() -> None:
    """Serve the talos-lifecycle provider. Pulumi starts it through provider/pulumi-resource-talos-lifecycle."""
    runpy.run_module("talos_stacks.engine.plugin", run_name="__main__")
