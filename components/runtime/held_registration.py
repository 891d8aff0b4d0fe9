"""Keep the SDK from sending a resource to Pulumi, and choose two of its options only then.

The options of a program's machine depend on the state, which the program gets after it has declared the machine. The
SDK copies options when a resource is declared, and reads that copy after ``prepare_resource`` has waited for the
resource's dependencies. So this module wraps that function.
"""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from weakref import WeakKeyDictionary

import pulumi
from google.protobuf.json_format import MessageToDict
from pulumi.runtime import resource

from talos_stacks.core import tokens
from talos_stacks.state import urn_type

_prepare_resource = resource.prepare_resource
_HELD = WeakKeyDictionary[pulumi.Resource, "HeldRegistration"]()


@dataclass(frozen=True)
class Request:
    """What the SDK is about to send."""

    urn: str
    inputs: Mapping[str, Any] = field(repr=False)
    own_inputs: Sequence[str]
    """The names of the inputs that come from no other resource, including those that are None."""


class HeldRegistration:
    """The registration of a resource. Create it in a transformation of that resource."""

    def __init__(self, target: pulumi.Resource) -> None:
        self.request: asyncio.Future[Request] = _optional_future()
        """Resolves once Pulumi has taken the steps of the resource's dependencies."""
        self._options: asyncio.Future[tuple[bool, Sequence[str]]] = _optional_future()
        _HELD[target] = self
        vars(resource)["prepare_resource"] = _prepare_and_hold

    def release(self, *, delete_before_replace: bool, ignore_changes: Sequence[str] = ()) -> None:
        """Send the resource. The first option overrides the provider's choice, and the second adds to the program's."""
        if not self._options.done():
            self._options.set_result((delete_before_replace, ignore_changes))

    def fail(self, error: Exception) -> None:
        """Fail the registration, unless it has been released."""
        if not self._options.done():
            self._options.set_exception(error)


def _optional_future() -> asyncio.Future[Any]:
    """Return a future whose error asyncio does not log if nobody awaits it. The SDK reports that error."""
    future: asyncio.Future[Any] = asyncio.Future()
    future.add_done_callback(lambda done: done.cancelled() or done.exception())
    return future


async def _prepare_and_hold(
    target: pulumi.Resource,
    token: str,
    custom: bool,
    remote: bool,
    props: pulumi.Inputs,
    opts: pulumi.ResourceOptions | None,
    typ: type | None = None,
) -> resource.ResourceResolverOperations:
    preparing = _prepare_resource(target, token, custom, remote, props, opts, typ)
    held = _HELD.pop(target, None)
    if held is None:
        return await preparing
    try:
        prepared = await preparing
    except Exception as error:
        held.request.set_exception(error)
        raise
    # Pulumi leaves the stack's type out of a URN, but `create_urn` would include it.
    parent = prepared.parent_urn if prepared.parent_urn and urn_type(prepared.parent_urn) != tokens.STACK else None
    urn = await pulumi.create_urn(target.pulumi_resource_name, token, parent).future()
    inputs = MessageToDict(prepared.serialized_props)
    unset = [name for name, value in props.items() if value is None]
    plain = [name for name in inputs if not prepared.property_dependencies.get(name)]
    held.request.set_result(Request(urn or "", inputs, sorted({*plain, *unset})))
    delete_before_replace, ignored = await held._options
    if opts:
        opts.delete_before_replace = delete_before_replace
        opts.ignore_changes = [*(opts.ignore_changes or ()), *ignored]
    return prepared
