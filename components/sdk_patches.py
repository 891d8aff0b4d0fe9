"""Which engine may run the program, what its SDK sends there, and what it can do without."""

import os
import sys
from types import TracebackType

import pulumi
from pulumi.runtime import resource
from pulumi.runtime.proto.source_pb2 import StackTrace

REQUIRED = ">=3.274.1"
"""The oldest tested version. Every cluster registers state migrations, which Pulumi up to 3.259 lacks.

Pulumi.yaml has the same range, but versions from 2025 and earlier ignore that key."""
VARIABLE = "TALOS_STACKS_DEBUG"
"""Set to anything, it keeps the debug lines, which ``pulumi up --debug`` then shows, and the stack traces."""
_create_urn = resource.create_urn


def require_engine() -> None:
    """Raise RunError under an engine that is older."""
    try:
        pulumi.require_pulumi_version(REQUIRED)
    except Exception as error:  # the SDK has no class of its own for it
        raise pulumi.RunError(
            f"pulumi {REQUIRED} is needed, as the program uses state migrations; the version check failed: {error};"
            " update it, or run `.venv/bin/talos-stacks-pulumi` in its place"
        ) from None


def hide_interrupt_traceback() -> None:
    """Exit without a traceback after Ctrl-C, which the language host forwards as SIGINT and does not catch."""
    previous = sys.excepthook

    def report(kind: type[BaseException], error: BaseException, traceback: TracebackType | None) -> None:
        if not issubclass(kind, KeyboardInterrupt):
            previous(kind, error, traceback)

    sys.excepthook = report


def leave_out_debug_data() -> None:
    """Send neither debug lines nor stack traces unless the environment asks.

    There are several lines for each resource, each a call that the program waits for, and the engine drops them.
    A trace it keeps: twenty paths of this machine for each resource, a quarter of the state.
    """
    if not os.environ.get(VARIABLE):
        pulumi.log.debug = lambda *_, **__: None
        resource._get_stack_trace = StackTrace


def make_urns_at_once() -> None:
    """Let the SDK put URNs together from texts.

    It makes one for each resource from outputs, which is an eighth of the program's time, and looks at it only where
    there is no engine. Those of aliases are made in the same way.
    """
    resource.create_urn = _urn


def _urn(
    name: pulumi.Input[str],
    type_: pulumi.Input[str],
    parent: pulumi.Resource | pulumi.Input[str] | None = None,
    project: str | None = None,
    stack: str | None = None,
) -> pulumi.Output[str]:
    """Return what the SDK does; without outputs in between where all is known."""
    if isinstance(name, str) and isinstance(type_, str) and isinstance(parent, str):
        return pulumi.Output.from_input(f"{parent.rpartition('::')[0]}${type_}::{name}")
    return _create_urn(name, type_, parent, project, stack)
