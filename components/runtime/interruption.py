"""Tell a user of plain Pulumi that Ctrl-C has ended the update. Pulumi reports only the hooks that it has cut off."""

import contextlib
import signal
import threading

import grpc
import pulumi
from pulumi.runtime import settings
from pulumi.runtime.proto.resource_pb2 import SupportsFeatureRequest
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub

from .registry import current_program

_INTERRUPTED = "the update was interrupted, and a node may stay cordoned; run `pulumi up` again to continue"
_PROBE_SECONDS = 2
"""The language host kills the program five seconds after its signal."""


def warn_when_interrupted() -> None:
    """Log a warning before SIGINT ends the program, if Pulumi is still running steps.

    The language host also sends SIGINT after a failure. But by then, Pulumi has waited for all steps and has stopped
    its resource monitor (``Execute`` in pkg/resource/deploy/deployment_executor.go).
    """
    monitor = settings.get_monitor()
    if not isinstance(monitor, ResourceMonitorStub) or pulumi.runtime.is_dry_run():
        return
    # A command prints its own summary. The signals of an inline program belong to its caller.
    if current_program().instructions.relays_messages or threading.current_thread() is not threading.main_thread():
        return
    previous = signal.getsignal(signal.SIGINT)

    def warn_and_resend(number: int, _: object) -> None:
        signal.signal(number, previous)
        with contextlib.suppress(grpc.RpcError):
            monitor.SupportsFeature(SupportsFeatureRequest(), timeout=_PROBE_SECONDS)
            pulumi.log.warn(_INTERRUPTED)
        signal.raise_signal(number)

    signal.signal(signal.SIGINT, warn_and_resend)
