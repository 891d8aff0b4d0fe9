"""Replace the Pulumi SDK's callback for a transform, which loses a part of each resource that a transform returns.

The SDK's callback is ``register_transform`` in pulumi/runtime/_callbacks.py. It drops ``replace_with``, ``hide_diffs``,
options that are False, and the dependencies and nested secrets of inputs. It fails on a ``replacement_trigger``.
The callback here shows the transform every option, and sends Pulumi only what the transform has changed.
"""

import copy
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import pulumi
from google.protobuf.message import Message
from google.protobuf.struct_pb2 import Struct
from pulumi.resource import DependencyResource
from pulumi.runtime import _callbacks, _state_migration_context, rpc, settings
from pulumi.runtime._callbacks import _CallbackServicer
from pulumi.runtime.proto.resource_pb2 import TransformRequest, TransformResourceOptions, TransformResponse

Selector = Callable[[str, str], bool]
"""Takes the type token of a resource and the URN of its parent."""
Runner = Callable[[Any, pulumi.ResourceTransformArgs], Awaitable[pulumi.ResourceTransformResult | None]]
"""Calls a transform with its arguments."""

_register_transform = _CallbackServicer.register_transform


def intercept_transforms(is_selected: Selector, run: Runner) -> None:
    """Let ``run`` call the transforms of the selected resources, also those that the program has registered already.

    All other resources keep the SDK's callback, so this is safe for a process that runs several inline programs.
    """

    def replace_callbacks(servicer: _CallbackServicer) -> None:
        for transform, token in servicer._transforms.items():
            original = servicer._callbacks[token]
            # The SDK lists the transforms of function calls in the same place.
            if getattr(original, "__qualname__", "").startswith(f"{_register_transform.__qualname__}."):
                servicer._callbacks[token] = partial(_call, servicer, original, is_selected, partial(run, transform))

    def register_transform(servicer: _CallbackServicer, transform: Any) -> Any:
        callback = _register_transform(servicer, transform)
        replace_callbacks(servicer)
        return callback

    _callbacks._CallbackServicer.register_transform = register_transform  # type: ignore[assignment,method-assign]
    for servicer in list(_CallbackServicer._servicers):
        if servicer._monitor is settings.get_monitor():
            replace_callbacks(servicer)


@contextmanager
def without_side_effects() -> Iterator[None]:
    """Make the SDK reject new resources, hooks and function calls, and keep a failed output from failing the program.

    Both settings are context variables, so use this in a task of its own.
    """
    settings.SETTINGS.outputs = set()
    with _state_migration_context._state_migration_callback("a sample resource"):
        yield


async def _call(
    servicer: _CallbackServicer,
    original: Callable[[bytes], Awaitable[Message]],
    is_selected: Selector,
    transform: Callable[[pulumi.ResourceTransformArgs], Awaitable[pulumi.ResourceTransformResult | None]],
    data: bytes,
) -> Message:
    """Answer one request. Pulumi keeps the inputs or the options if the response has none."""
    request = TransformRequest.FromString(data)
    if not is_selected(request.type, request.parent):
        return await original(data)
    props, opts = rpc.deserialize_properties(request.properties), _decode_options(servicer, request)
    # Encode these first, because a transform may change its arguments in place.
    given_props, given_options = await _encode_props(props), await _encode_options(servicer, request, opts)
    args = pulumi.ResourceTransformArgs(request.custom, request.type, request.name, props, opts)
    result = await transform(args)
    response = TransformResponse()
    if result is None:
        return response
    if (returned := await _encode_props(result.props)) != given_props:
        response.properties.CopyFrom(_with_changed_props(request.properties, given_props, returned))
    if result.opts is not None and (options := await _encode_options(servicer, request, result.opts)) != given_options:
        response.options.CopyFrom(_with_changed_options(request.options, given_options, options))
    return response


def _decode_options(servicer: _CallbackServicer, request: TransformRequest) -> pulumi.ResourceOptions:
    options, opts = request.options, servicer._resource_options(request)
    opts.replace_with = [DependencyResource(urn) for urn in options.replace_with] or None
    opts.hide_diffs = list(options.hide_diff) or None
    opts.retain_on_delete = options.retain_on_delete if options.HasField("retain_on_delete") else None
    opts.replacement_trigger = None
    if options.HasField("replacement_trigger"):
        wrapped = Struct(fields={"trigger": options.replacement_trigger})
        opts.replacement_trigger = rpc.deserialize_properties(wrapped, keep_unknowns=True).get("trigger")
    return opts


async def _encode_options(
    servicer: _CallbackServicer, request: TransformRequest, opts: pulumi.ResourceOptions
) -> TransformResourceOptions:
    supported = copy.copy(opts)
    supported.replacement_trigger = None
    # The name is the prefix of hooks that are plain functions. It needs the type, because a node's resources share it.
    options = await servicer._transformation_resource_options(supported, f"{request.type}_{request.name}")
    options.hide_diff[:] = opts.hide_diffs or ()
    if opts.delete_before_replace is not None:
        options.delete_before_replace = opts.delete_before_replace
    if opts.retain_on_delete is not None:
        options.retain_on_delete = opts.retain_on_delete
    wrapped = await rpc.serialize_properties({"trigger": opts.replacement_trigger}, {})
    if "trigger" in wrapped:
        options.replacement_trigger.CopyFrom(wrapped.fields["trigger"])
    return options


async def _encode_props(props: pulumi.Inputs) -> Struct:
    return await rpc.serialize_properties(props, {}, keep_output_values=True)


def _with_changed_props(original: Struct, given: Struct, returned: Struct) -> Struct:
    """Return the inputs that Pulumi has sent, except for those that differ between ``given`` and ``returned``."""
    changed = {
        name for name in (*given.fields, *returned.fields) if given.fields.get(name) != returned.fields.get(name)
    }
    kept = {name: value for name, value in original.fields.items() if name not in changed}
    return Struct(fields=kept | {name: value for name, value in returned.fields.items() if name in changed})


def _with_changed_options(
    original: TransformResourceOptions, given: TransformResourceOptions, returned: TransformResourceOptions
) -> TransformResourceOptions:
    """Return the options that Pulumi has sent, except for those that differ between ``given`` and ``returned``.

    This also keeps the options of a newer Pulumi that the SDK does not know.
    """
    merged, changes = copy.deepcopy(original), copy.deepcopy(returned)
    before, after = dict(given.ListFields()), dict(returned.ListFields())
    for field in before.keys() | after.keys():
        outdated = changes if before.get(field) == after.get(field) else merged
        outdated.ClearField(field.name)
    merged.MergeFrom(changes)
    return merged
