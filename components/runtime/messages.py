"""What the program reports through Pulumi: progress, notes, hints and the phrases that they share."""

import contextlib
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import cache
from typing import Any

import pulumi
from pulumi.runtime import config, settings
from pulumi.runtime._callbacks import _CallbackServicer
from pulumi.runtime.proto import engine_pb2
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub

from talos_stacks.core import run_log
from talos_stacks.core.progress import WARNING_PREFIX, is_ephemeral
from talos_stacks.core.secrets.masking import add_secrets, mask
from talos_stacks.engine.plain_hints import address_plain_hints
from talos_stacks.engine.plain_log import find_log
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.state.report import is_report_requested
from talos_stacks.topology import Node, Topology

from .registry import current_program
from .sdk import is_dry_run, when_interrupted

_MAX_NAMES = 5
_ENDPOINT_MANUAL = "docs/how-to/networking.md#kubernetes-api-endpoint"
ERASURE_MANUAL = "docs/reference/changes.md#what-an-update-may-erase"
_INTERRUPTED = "the update was interrupted, and a node may stay cordoned; run `pulumi up` again to continue"


def name_list(names: Iterable[str]) -> str:
    """Return the names as a list in prose, shortened if there are many."""
    return join_names(names, limit=_MAX_NAMES)


def node_list(nodes: Iterable[Node]) -> str:
    return name_list(node.name for node in nodes)


def api_outage_suffix(topology: Topology, rebooted: Collection[str]) -> str:
    """Return a warning to append to a message if one of fewer than three control planes reboots."""
    has_outage = RolloutOrder.of(topology).needed_for_api(rebooted)
    return "; the Kubernetes API is unavailable during the reboot" if has_outage else ""


def removal_suffix(topology: Topology, name: str) -> str:
    """Return what to append to the advice to retire or replace a node, if that would be rejected as things are."""
    node, steps = topology.node(name), []
    if node.hold:
        steps.append("remove any `hold` from it")
    if topology.controlplanes == (node,):
        if topology.endpoint.address == node.address:
            steps.append(f"give the cluster an endpoint that outlives it ({_ENDPOINT_MANUAL})")
        steps.append("add a second control plane")
    return f"; before {name} can leave, {join_names(steps)}" if steps else ""


def replacement_hint(topology: Topology, names: Sequence[str]) -> str:
    """Return the fix for a change that needs new machines. The command works only if ``names`` has all their nodes."""
    command = f"talos-stacks replace {' '.join(names)}"
    order = ", which replaces one node at a time" if len(names) > 1 else ""
    obstacles = "".join(removal_suffix(topology, name) for name in names)
    return f"undo that change; to erase {name_list(names)}, run `{command}`{order}{obstacles} ({ERASURE_MANUAL})"


class PlanNote(str):
    """A note that says only what the plan of ``talos-stacks preview`` says too."""

    __slots__ = ()

    def __new__(cls, text: str) -> PlanNote:
        """Add the prefix by which a reader of Pulumi's output finds the plan."""
        return super().__new__(cls, f"plan: {text}")


def log_note(note: str) -> None:
    """Log a note, unless it repeats the plan in a command's preview."""
    if not (isinstance(note, PlanNote) and is_dry_run() and is_report_requested()):
        pulumi.log.info(str(note))


def log_info(line: str) -> None:
    """Log a line of an operation. If it is only progress, Pulumi omits it from its diagnostics."""
    pulumi.log.info(line, ephemeral=is_ephemeral(line))


@contextlib.contextmanager
def as_run_error(*kinds: type[Exception]) -> Iterator[None]:
    """Raise these errors as ``pulumi.RunError``, which Pulumi prints without a traceback."""
    try:
        yield
    except kinds as error:
        raise pulumi.RunError(str(error)) from None


def warn_when_interrupted() -> None:
    """Log a warning before SIGINT ends the program, unless a command prints its own summary."""
    if not (is_dry_run() or current_program().instructions.relays_messages):
        when_interrupted(lambda: pulumi.log.warn(_INTERRUPTED))


def address_messages() -> None:
    """Address, mask and log the program's messages from now on. Every secret of the config counts, used or not."""
    keys = {*config._SECRET_KEYS.get(), *config.get_config_secret_keys_env()}
    add_secrets(str(config.get_config(key) or "") for key in keys)
    _patch_sdk()
    _start_log()


def _start_log() -> None:
    program = current_program()
    if program.log:
        return
    is_real_run = isinstance(settings.get_monitor(), ResourceMonitorStub)
    program.log = find_log(pulumi.get_stack()) if is_real_run else run_log.inherited_log()
    if program.log:
        # One process can run the inline programs of several stacks at once, each with its own log.
        run_log.start("program", lambda: current_program().log)
        run_log.log_message(f"the {'preview' if is_dry_run() else 'update'} of {pulumi.get_stack()} begins")


@cache
def _patch_sdk() -> None:
    """Patch the three paths to Pulumi: the log, which also gets a ``RunError``, hook results and callback errors."""
    log, describe_error = vars(pulumi.log)["_log"], _CallbackServicer.pretty_error

    def log_addressed(engine: Any, severity: int, text: str, *rest: Any) -> Any:
        text = _address(text)
        if severity == engine_pb2.ERROR:
            run_log.log_error(text)
        elif severity != engine_pb2.DEBUG:
            run_log.log_message(f"{WARNING_PREFIX if severity == engine_pb2.WARNING else ''}{text}")
        return log(engine, severity, text, *rest)

    vars(pulumi.log)["_log"] = log_addressed
    patches = {
        "pretty_error": lambda servicer, error: _address(describe_error(servicer, error)),
        "do_register_resource_hook": _with_addressed_errors(_CallbackServicer.do_register_resource_hook),
        "do_register_error_hook": _with_addressed_errors(_CallbackServicer.do_register_error_hook),
    }
    for name, method in patches.items():
        setattr(_CallbackServicer, name, method)


def _address(text: str) -> str:
    text = current_program().unknown.mask(mask(text))
    if not isinstance(settings.get_monitor(), ResourceMonitorStub):  # a unit test, whose stack does not exist
        return text
    return address_plain_hints(pulumi.get_stack(), text)


def _with_addressed_errors(register: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    def register_hook(servicer: Any, hook: Any) -> Any:
        request = register(servicer, hook)
        run_hook = servicer._callbacks[request.callback.token]

        async def run_and_address(arguments: bytes) -> Any:
            response = await run_hook(arguments)
            if response.error:
                response.error = _address(response.error)
                run_log.log_error(response.error)
            return response

        servicer._callbacks[request.callback.token] = run_and_address
        return request

    return register_hook
