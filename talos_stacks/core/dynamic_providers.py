"""Keep the ``pulumi.dynamic`` resources of a user's program working when Python changes.

Pulumi stores such a resource's provider in the state as a pickle of dill's, with the bytecode of its methods. Another
Python would run that bytecode unchecked, and crash. So the program marks each code object with its Python, and replaces
a stored provider that lacks the mark. The process that runs a stored provider rejects code with any other mark.

The mark takes the place of the line table ``co_lnotab``. Python 3.15 has none, and dill ignores it when it loads code.
"""

import base64
import json
import sys
from functools import cache, partial
from types import CodeType
from typing import Any

import pulumi
from dill import _dill
from pulumi import dynamic
from pulumi.runtime import settings
from pulumi.runtime.proto.resource_pb2 import RESOURCE_MONITOR_FEATURE_STATE_MIGRATIONS

_MARK = f"bytecode of {sys.implementation.cache_tag};".encode()
_KEY = "__provider"
_OTHER_PYTHON = (
    "the state has this resource's provider as bytecode of another Python, so it was not run; with the resource in the"
    " program, run `talos-stacks up` once without --refresh (docs/how-to/update.md#move-to-a-newer-python)"
)


class _MarkedCode:
    """A code object as dill expects it. dill 0.4.1 cannot pickle one without ``co_lnotab``."""

    co_lnotab = _MARK

    def __init__(self, code: CodeType) -> None:
        self._code = code

    def __getattr__(self, name: str) -> Any:
        return getattr(self._code, name)


@cache
def patch_program() -> None:
    """Make this process mark the code that it pickles, and give each dynamic resource a state migration."""
    _dill.register(CodeType)(lambda pickler, code: _dill.save_code(pickler, _MarkedCode(code)))
    register = dynamic.Resource.__init__

    def register_with_migration(
        self: dynamic.Resource,
        provider: dynamic.ResourceProvider,
        name: str,
        props: pulumi.Inputs,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        if settings.monitor_supports_feature(RESOURCE_MONITOR_FEATURE_STATE_MIGRATIONS):  # Pulumi's mocks do not
            migration = pulumi.ResourceOptions(state_migrations=[partial(_replace_provider, props)])
            opts = pulumi.ResourceOptions.merge(opts, migration)
        register(self, provider, name, props, opts)  # this adds the pickle to `props`

    dynamic.Resource.__init__ = register_with_migration  # type: ignore[method-assign]


async def _replace_provider(
    props: pulumi.Inputs, args: pulumi.StateMigrationArgs
) -> pulumi.StateMigrationResult | None:
    """Replace another Python's pickle by the program's, so that Pulumi finds no change.

    An update would not do: it runs the user's code, and a provider's own ``diff`` can prevent it.
    """
    resource = args.old_state[0]
    outdated = [values for side in ("inputs", "outputs") if _is_outdated((values := resource.get(side, {})).get(_KEY))]
    if not outdated:
        return None
    pickle = await pulumi.Output.from_input(props[_KEY]).future()
    for values in outdated:
        values[_KEY] = {**values[_KEY], "plaintext": json.dumps(pickle)} if isinstance(values[_KEY], dict) else pickle
    return pulumi.StateMigrationResult(args.old_state)


def _is_outdated(stored: str | dict[str, str] | None) -> bool:
    """Return whether a pickle has another Python's code. A mapping is a secret."""
    pickle = base64.b64decode(json.loads(stored["plaintext"]) if isinstance(stored, dict) else stored or "")
    return b"_create_code" in pickle and _MARK not in pickle


def patch_provider() -> None:
    """Make this process reject another Python's code in a pickle. tools/release/talos-stacks.pth calls this."""
    create_code = _dill._create_code

    def create_own_code(mark: object, *fields: object) -> object:
        if mark not in (_MARK, b""):  # A program without talos-stacks leaves it empty.
            raise pulumi.RunError(_OTHER_PYTHON)
        return create_code(mark, *fields)

    _dill._create_code = create_own_code
