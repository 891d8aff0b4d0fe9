"""Make the pinned Pulumi SDK address the hints and mask the secrets in everything that the program reports."""

from collections.abc import Callable
from functools import cache
from typing import Any

import pulumi
from pulumi.runtime import config, settings
from pulumi.runtime._callbacks import _CallbackServicer
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub

from talos_stacks.core.secrets.masking import add_secrets, mask
from talos_stacks.engine.plain_hints import address_plain_hints

from .registry import current_program


def address_messages() -> None:
    """Address and mask the program's messages from now on. Every secret of the stack's config counts, used or not."""
    keys = {*config._SECRET_KEYS.get(), *config.get_config_secret_keys_env()}
    add_secrets(str(config.get_config(key) or "") for key in keys)
    _patch_sdk()


@cache
def _patch_sdk() -> None:
    """Patch the three paths to Pulumi: the log, which also gets a ``RunError``, hook results and callback errors."""
    log, describe_error = vars(pulumi.log)["_log"], _CallbackServicer.pretty_error
    vars(pulumi.log)["_log"] = lambda engine, severity, text, *rest: log(engine, severity, _address(text), *rest)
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
            return response

        servicer._callbacks[request.callback.token] = run_and_address
        return request

    return register_hook
