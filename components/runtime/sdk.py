"""Check the Pulumi CLI version, wrap or patch internals of the pinned Pulumi SDK, and call its built-in functions."""

import asyncio
import atexit
import contextlib
import os
import signal
import sys
import threading
import warnings
from collections.abc import Awaitable, Callable, Mapping
from types import TracebackType
from typing import Any

import grpc
import pulumi
from pulumi.runtime import _depends_on, mocks, resource, rpc, settings, stack
from pulumi.runtime.proto.resource_pb2 import RegisterResourceOutputsRequest, SupportsFeatureRequest
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub
from pulumi.runtime.proto.source_pb2 import StackTrace
from pulumi.runtime.sync_await import _sync_await

from talos_stacks.core.process import DEBUG_VARIABLE

REQUIRED_VERSION = ">=3.274.1"
"""The oldest tested Pulumi CLI. Every cluster registers state migrations, which versions up to 3.259 lack.

Pulumi.yaml has the same range, but versions from 2025 and earlier ignore that key."""

_RESOURCE_ATTRIBUTES = (
    "urn",
    "id",
    "_type",
    "_name",
    "_aliases",
    "_childResources",
    "_protect",
    "_providers",
    "_remote",
)
_CLEANUPS: dict[asyncio.AbstractEventLoop, list[Callable[[], Awaitable[None]]]] = {}
"""The Automation API runs several programs in one process, each with its own event loop."""
_LAST_ACTIONS: dict[asyncio.AbstractEventLoop, contextlib.AsyncExitStack] = {}
_wait_for_pulumi = stack._wait_for_shutdown
_TORN_READ = "failed to load checkpoint: EOF"
"""A file backend truncates the checkpoint's attributes file in each write (``setAttrs`` in gocloud.dev's fileblob)."""
_PAUSES = (0.02, 0.1, 0.25, 0.5, 1.0, 2.0)
_PROBE_SECONDS = 2
"""The language host kills the program five seconds after its signal."""


def require_pulumi_version() -> None:
    if isinstance(settings.get_engine(), mocks.MockEngine):  # it has no version check
        return
    try:
        pulumi.require_pulumi_version(REQUIRED_VERSION)
    except Exception as error:  # the SDK raises a plain Exception
        raise pulumi.RunError(
            f"pulumi {REQUIRED_VERSION} is required, because the program uses state migrations; the version check"
            f" failed: {error}; upgrade pulumi, or run the command `talos-stacks up` instead"
        ) from None


def has_plain_mocks() -> bool:
    """Return whether a unit test has called ``pulumi.runtime.set_mocks`` itself."""
    monitor = settings.get_monitor()
    return isinstance(monitor, mocks.MockMonitor) and not getattr(monitor, "is_own", False)


def is_dry_run() -> bool:
    """Return whether this run must change no node. Under ``set_mocks``, the nodes do not exist."""
    return pulumi.runtime.is_dry_run() or has_plain_mocks()  # noqa: TID251 - this is the wrapper


def is_inline_program() -> bool:
    """Return whether the Automation API runs this program in its caller's process. It then sets no root directory."""
    return isinstance(settings.get_monitor(), ResourceMonitorStub) and not pulumi.get_root_directory()


def run_blocking[T](awaitable: Awaitable[T]) -> T:
    """Wait for a result in synchronous code while the event loop keeps running, as the SDK's ``invoke`` does.

    A component must register its children before its constructor returns. Otherwise ``depends_on=[component]`` misses
    them, because the SDK expands it to the children that exist at that moment.
    """
    return _sync_await(awaitable)


def stand_for(component: pulumi.ComponentResource, registered: pulumi.ComponentResource) -> None:
    """Initialize a component as another object for one that is registered: both have the same URN and children."""
    vars(component).update({name: vars(registered)[name] for name in _RESOURCE_ATTRIBUTES})
    component._transformations = registered._transformations


async def store_outputs(component: pulumi.ComponentResource, outputs: Mapping[str, Any]) -> None:
    """Register a component's outputs, and return once Pulumi has written the state. The SDK's method does not wait."""
    properties = await rpc.serialize_properties(outputs, {})
    request = RegisterResourceOutputsRequest(urn=await component.urn.future() or "", outputs=properties)
    if monitor := settings.get_monitor():
        await asyncio.to_thread(monitor.RegisterResourceOutputs, request)


def at_end_of_run(cleanup: Callable[[], Awaitable[None]]) -> None:
    """Await a function when the program has finished or failed, as the last thing that its event loop does."""
    _CLEANUPS.setdefault(asyncio.get_running_loop(), []).append(cleanup)
    vars(stack)["_shutdown_callbacks"] = _end_run


async def _end_run(running_loop: Callable[[], object] = asyncio._get_running_loop) -> None:
    """Run the cleanups, unless Python is only discarding an interrupted program, whose event loop has stopped.

    That can happen after Python has cleared this module's names, which is why ``running_loop`` is an argument.
    """
    if not running_loop():
        return
    try:
        await settings._shutdown_callbacks()  # type: ignore[no-untyped-call]
    finally:
        if running_loop():
            _LAST_ACTIONS.pop(asyncio.get_running_loop(), None)
            for cleanup in _CLEANUPS.pop(asyncio.get_running_loop(), ()):
                await cleanup()


def after_last_step(action: Callable[[], Awaitable[None]]) -> None:
    """Await a function once Pulumi has run all steps, including the deletions. A program that fails never gets there.

    A later function runs first, and its error still fails the update.
    """
    _LAST_ACTIONS.setdefault(asyncio.get_running_loop(), contextlib.AsyncExitStack()).push_async_callback(action)
    vars(stack).update(_wait_for_shutdown=_wait_and_act, _shutdown_callbacks=_end_run)


async def _wait_and_act() -> None:
    await _wait_for_pulumi()
    if actions := _LAST_ACTIONS.get(asyncio.get_running_loop()):
        await actions.aclose()


def when_program_returns(action: Callable[[BaseException | None], None]) -> None:
    """Call a function with the program's exception or None, before the SDK waits for the pending registrations."""
    root: Any = settings.get_root_resource()
    finish = root._finish

    def act_and_finish() -> None:
        action(sys.exception())
        finish()

    root._finish = act_and_finish


def wait_for_hooks(binding: pulumi.ResourceHookBinding) -> None:
    """Return once each hook's server has started. gRPC crashes the process if the SDK stops a server that starts."""
    hooks = (hook for hooks in vars(binding).values() for hook in hooks or ())
    run_blocking(asyncio.gather(*(hook._registered for hook in hooks), return_exceptions=True))


async def resolve_depends_on(opts: pulumi.ResourceOptions) -> set[pulumi.Resource]:
    """Return the resources in ``depends_on``, once Pulumi has taken their steps and those of their children."""
    await _depends_on._resolve_depends_on_urns(opts._depends_on_list())
    return await _depends_on._resolve_depends_on(opts._depends_on_list())


def parallel_steps() -> int:
    """Return how many steps Pulumi runs at once, which is its ``--parallel``, or 0 if that is unknown."""
    return max(settings.SETTINGS.parallel or 0, 0)


def when_interrupted(action: Callable[[], object]) -> None:
    """Call a function before SIGINT ends the program, if Pulumi is still running steps.

    The language host also sends SIGINT after a failure. But by then, Pulumi has waited for all steps and has stopped
    its resource monitor (``Execute`` in pkg/resource/deploy/deployment_executor.go).
    """
    monitor = settings.get_monitor()
    # The signals of an inline program belong to its caller.
    if not isinstance(monitor, ResourceMonitorStub) or threading.current_thread() is not threading.main_thread():
        return
    previous = signal.getsignal(signal.SIGINT)

    def act_and_resend(number: int, _: object) -> None:
        signal.signal(number, previous)
        with contextlib.suppress(grpc.RpcError):
            monitor.SupportsFeature(SupportsFeatureRequest(), timeout=_PROBE_SECONDS)
            action()
        signal.raise_signal(number)

    signal.signal(signal.SIGINT, act_and_resend)


def hide_interrupt_traceback() -> None:
    """Exit without a traceback after Ctrl-C, which the language host forwards as SIGINT and does not catch.

    After a failed update, that signal can also arrive while Python waits for its threads at exit. Python then
    discards the unfinished coroutines, whose ``finally`` blocks fail without their event loop. That is hidden too.
    """
    previous, previous_unraisable = sys.excepthook, sys.unraisablehook
    interrupt = KeyboardInterrupt  # a hook can run after Python has cleared its built-in names
    is_finalizing = sys.is_finalizing

    def report(kind: type[BaseException], error: BaseException, traceback: TracebackType | None) -> None:
        try:
            if kind is not interrupt:
                previous(kind, error, traceback)
        except interrupt:
            return

    def report_unraisable(arguments: sys.UnraisableHookArgs) -> None:
        if arguments.exc_type is not interrupt and not is_finalizing():
            previous_unraisable(arguments)

    sys.excepthook, sys.unraisablehook = report, report_unraisable
    atexit.register(warnings.filterwarnings, "ignore", "coroutine .* was never awaited")


def disable_debug_data() -> None:
    """Stop the SDK from sending debug logs and stack traces, unless ``DEBUG_VARIABLE`` is set.

    The SDK logs several lines per resource. Each is a blocking call, and the engine discards them. The engine does
    store the stack traces: twenty local paths per resource, which make up a quarter of the state.
    """
    if not os.environ.get(DEBUG_VARIABLE):
        pulumi.log.debug = lambda *_, **__: None
        resource._get_stack_trace = StackTrace


async def read_stack_outputs() -> Any:
    return await _invoke_for_stack("pulumi:pulumi:readStackOutputs", "name")


async def read_resource_outputs() -> Any:
    return await _invoke_for_stack("pulumi:pulumi:readStackResourceOutputs", "stackName")


async def _invoke_for_stack(function: str, argument: str) -> Any:
    """Repeat a read that coincides with a write of this update."""
    arguments = {argument: f"{pulumi.get_organization()}/{pulumi.get_project()}/{pulumi.get_stack()}"}
    for pause in _PAUSES:
        try:
            return await pulumi.runtime.invoke_async(function, arguments)
        except Exception as error:  # the SDK raises a plain Exception
            if _TORN_READ not in str(error):
                raise
        await asyncio.sleep(pause)
    return await pulumi.runtime.invoke_async(function, arguments)


FORMATTED_OUTPUT = "has a Pulumi Output that an f-string or str() has turned into Pulumi's error text"


def has_formatted_output(value: object) -> bool:
    """Return whether a value has the text that the SDK puts in place of an Output in a string."""
    return isinstance(value, str) and "Calling __str__ on an Output[T] is not supported" in value
