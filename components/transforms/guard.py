"""Check the result of every transform and transformation that a program applies to our resources.

This replaces the SDK's callback for a transform, ``register_transform`` in pulumi/runtime/_callbacks.py. That one drops
``replace_with``, ``hide_diffs``, options that are False, and the dependencies and nested secrets of inputs. It fails on
a ``replacement_trigger``. Ours shows the transform every option, and sends Pulumi only what the transform has changed.
"""

import asyncio
import copy
import inspect
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

import pulumi
from google.protobuf.message import Message
from google.protobuf.struct_pb2 import Struct
from pulumi.resource import DependencyResource
from pulumi.runtime import _callbacks, _state_migration_context, rpc, settings
from pulumi.runtime._callbacks import _CallbackServicer
from pulumi.runtime.proto.resource_pb2 import TransformRequest, TransformResourceOptions, TransformResponse

from talos_stacks.core import tokens
from talos_stacks.findings import join_names
from talos_stacks.state import urn_type

from ..runtime.messages import name_list
from ..runtime.registry import current_program
from .samples import Sample

Selector = Callable[[str, str], bool]
"""Takes the type token of a resource and the URN of its parent."""
Runner = Callable[[Any, pulumi.ResourceTransformArgs], Awaitable[pulumi.ResourceTransformResult | None]]
"""Calls a transform with its arguments."""

_register_transform = _CallbackServicer.register_transform
NOT_ADDED_TO_ANY = ("deleted_with", "replace_with", "replacement_trigger")
"""With these, something other than the stack file or ``--replace`` would replace a machine."""
_NOT_ADDED_TO_COMPONENTS = ("retain_on_delete",)
"""The children of a component inherit it."""
NOT_ADDED_TO_OPERATIONS = (
    *_NOT_ADDED_TO_COMPONENTS,
    *("delete_before_replace", "id", "ignore_changes", "import_", "replace_on_changes", "urn"),
)
"""Each step of a Talos or lifecycle resource is an operation on a node, which these would skip or start unplanned."""
_LABELS = ("description", "metadata", "tags")
"""The inputs of a VM that do not affect its node. Pulumi ignores them only as long as no transform sets them."""
_OPERATION_PACKAGES = ("talos", "talos-lifecycle")
_INPUT_PATHS = ("ignore_changes", "replace_on_changes")
_HOOK_KINDS = (
    *("before_create", "after_create", "before_update", "after_update", "before_delete", "after_delete", "on_error"),
)
Args = pulumi.ResourceTransformArgs | pulumi.ResourceTransformationArgs
Result = pulumi.ResourceTransformResult | pulumi.ResourceTransformationResult
_PACKAGES = {
    tokens.COMPONENT_PACKAGE,
    "talos",
    "talos-lifecycle",
    *(token.partition(":")[0] for token in tokens.MACHINES),
}
_FIX = (
    "leave these options as they are in `args.opts`, and add others with `ResourceOptions.merge(args.opts, ...)`"
    "; keep the tags in `args.props` too (docs/how-to/library.md#guarded-options)"
)
_SAMPLE_SECONDS = 30
"""How long the samples may take. An asynchronous transform may wait for something that comes after the component."""


def _intercept_transforms(is_selected: Selector, run: Runner) -> None:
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
def _without_side_effects() -> Iterator[None]:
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


GUARDED = (
    "additional_secret_outputs",  # encrypts generated keys in the state
    "aliases",  # keeps a renamed resource from being deleted
    "delete_before_replace",  # lets a hook stop a replacement while the machine is untouched
    "deleted_with",  # keeps a destroy from waiting for the cluster
    "depends_on",  # orders the rollout and the removals
    "hooks",  # run the health gates, the drains and the quorum check
    "ignore_changes",  # keeps a provider from replacing a machine or bootstrapping again
    "import_",  # takes over an existing machine, instead of creating a second one
    "parent",  # is part of the URN
    "protect",  # keeps the secrets and the data from being deleted
    "provider",  # has the endpoint and the credentials that were checked
    "providers",
    "replace_on_changes",  # replaces a machine that cannot take a change
    "replace_with",  # drains a node before its VM is deleted, and configures the new VM
    "replacement_trigger",  # records what the stack file has asked for
    "retain_on_delete",  # keeps a boot image that other stacks use
    "state_migrations",  # show the previous state to all checks
)
"""A transform must not remove or change the value that a resource has. It may add to a list."""


_ALL = sorted({*GUARDED, *NOT_ADDED_TO_ANY, *NOT_ADDED_TO_OPERATIONS})


@dataclass(frozen=True)
class Declaration:
    """A resource before a transform is called, which may change its arguments in place."""

    type: str
    options: Mapping[str, list[Any]]
    """The values of each option. A single value counts as a list of one."""
    depends_on: Any
    inputs: Collection[str]
    labels: Mapping[str, Any]
    tags: frozenset[str]
    """The tags that record who owns the resource and its disks."""

    @classmethod
    def of(cls, args: Args, *, is_sample: bool) -> Declaration:
        """Copy what the arguments of a transform declare. A sample's tags include those of earlier transforms."""
        options = {name: _values(args.opts, name) for name in _ALL}
        if isinstance(args, pulumi.ResourceTransformArgs):
            del options["parent"]  # Pulumi does not take it from the result.
        labels = {name: args.props.get(name) for name in _LABELS if args.type_ in tokens.MACHINES}
        labels = {name: copy.copy(value) if isinstance(value, list | dict) else value for name, value in labels.items()}
        inputs = set(map(_input_of, args.props))
        tags = None if is_sample else _known_tags(args.props)
        return cls(args.type_, options, args.opts.depends_on, inputs, labels, tags or frozenset())

    def violations(self, result: Result) -> Iterator[tuple[str, str]]:
        """Yield a verb and an option or a tag for each guard that a transform's result switches off."""
        if (tags := _known_tags(result.props)) is not None:
            yield from (("removes", f"the tag {tag}") for tag in sorted(self.tags - tags))
        for option, before in self.options.items():
            after = _values(result.opts, option)
            has_addition = any(self._has_effect(option, item) for item in after if item not in before)
            if option in GUARDED and not self._is_kept(option, before, after):
                yield ("changes" if after else "removes"), option
            elif has_addition and self._is_closed(option):
                yield "adds", option

    def complete(self, result: Result) -> None:
        """Let the labels that a transform has set take effect, and keep the dependencies that could not be compared."""
        result.opts = opts = copy.copy(result.opts)
        ignored = list(opts.ignore_changes or ())
        for name, value in self.labels.items():
            if name in ignored and name in self.options["ignore_changes"] and result.props.get(name) != value:
                ignored.remove(name)  # The transform may have listed the name a second time.
                opts.ignore_changes = ignored
        if opts.depends_on is not self.depends_on and any(map(_is_pending, _values(opts, "depends_on"))):
            own = pulumi.ResourceOptions(depends_on=self.depends_on)
            opts.depends_on = own.merge(pulumi.ResourceOptions(depends_on=opts.depends_on)).depends_on

    def _is_kept(self, option: str, before: list[Any], after: list[Any]) -> bool:
        if option == "hooks":  # A gate must run once, and in its place among the others.
            return [hook for hook in after if hook in before] == before
        if option == "depends_on" and any(map(_is_pending, after)):
            return True
        return all(item in after or (option == "ignore_changes" and item in self.labels) for item in before)

    def _is_closed(self, option: str) -> bool:
        package = self.type.partition(":")[0]
        if package in _OPERATION_PACKAGES and option in NOT_ADDED_TO_OPERATIONS:
            return True
        return option in NOT_ADDED_TO_ANY or (
            package == tokens.COMPONENT_PACKAGE and option in _NOT_ADDED_TO_COMPONENTS
        )

    def _has_effect(self, option: str, value: Any) -> bool:
        """A transform that ignores ``tags`` everywhere does not affect a resource without that input."""
        return option not in _INPUT_PATHS or _input_of(value) in ("*", *self.inputs)


def _values(opts: pulumi.ResourceOptions, option: str) -> list[Any]:
    value = getattr(opts, option)
    if value is None or (value is False and option in ("protect", "retain_on_delete")):
        return []
    if option == "hooks":
        return [(kind, hook) for kind in _HOOK_KINDS for hook in getattr(value, kind) or ()]
    if option == "providers" and isinstance(value, Mapping):
        return list(value.values())
    if option == "replacement_trigger":
        return [copy.copy(value) if isinstance(value, list | dict) else value]
    return list(value) if isinstance(value, Sequence) and not isinstance(value, str) else [value]


def _known_tags(props: pulumi.Inputs) -> frozenset[str] | None:
    """Return a resource's tags, or None unless they are a list of known values."""
    tags: Any = props.get("tags") or ()
    is_known = isinstance(tags, list | tuple) and all(isinstance(tag, str) for tag in tags)
    return frozenset(tags) if is_known else None


def _is_pending(dependency: object) -> bool:
    """Return whether a dependency is an output or an awaitable, whose resources are not known yet."""
    return not isinstance(dependency, pulumi.Resource)


def _input_of(path: str) -> str:
    """Return the input that a path starts with, in a form that is the same for its Python name and its Pulumi name."""
    return path.lstrip('["').partition(".")[0].partition("[")[0].partition('"')[0].replace("_", "").lower()


class GuardedComponent(pulumi.ComponentResource):
    """A component that programs declare. No transform can switch off a guard of the component or its descendants."""

    def __init__(self, type_token: str, name: str, opts: pulumi.ResourceOptions | None) -> None:
        _intercept_transforms(_is_own_registration, _run_transform)
        opts = opts or pulumi.ResourceOptions()
        parent = opts.parent or settings.get_root_resource()
        if opts.transformations or (parent and parent._transformations):
            # The SDK sends the registrations that precede a rejected transformation. Only a transform can stop them.
            opts = opts.merge(pulumi.ResourceOptions(transforms=[_keep_resource]))
        super().__init__(type_token, name, None, opts)

    @property  # type: ignore[explicit-override]  # mypy does not see the mark on a property with a setter
    def _transformations(self) -> list[pulumi.ResourceTransformation]:
        """The SDK stores the component's own and inherited transformations here, and applies them to its children."""
        return [partial(_run_transformation, transformation) for transformation in self._unguarded]

    @_transformations.setter
    def _transformations(self, transformations: list[pulumi.ResourceTransformation]) -> None:
        self._unguarded = transformations

    async def check_transforms(self, samples: Callable[[], Iterable[Sample]]) -> None:
        """Raise ``pulumi.RunError`` if a transform would switch a guard off. Call this before registering children.

        Pulumi calls a transform only when it registers a resource, and by then it has changed the earlier ones. So this
        calls the transforms with samples first. A transform that cannot handle a sample is checked with the resource.
        """
        await self.urn.future()  # Pulumi has called the component's transforms by then, and its children inherit them.
        transforms = current_program().transforms.get(self._type, ())
        has_any = bool(transforms or self._unguarded)
        own = [sample for sample in samples() if _is_own_type(sample.type)] if has_any else []
        if own:
            trials = [asyncio.create_task(_try_sample(sample, self._unguarded, transforms)) for sample in own]
            await asyncio.wait(trials, timeout=_SAMPLE_SECONDS)
        _stop_after_violation("; nothing was changed")


def _keep_resource(args: pulumi.ResourceTransformArgs) -> None:
    """Change nothing. Pulumi still calls `_run_transform` for it."""


def _is_own_type(type_token: str) -> bool:
    return type_token.removeprefix(tokens.PROVIDER_PREFIX).partition(":")[0] in _PACKAGES


def _is_own_registration(type_token: str, parent: str) -> bool:
    """A program may give its own resources, such as those of Kubernetes, one of our components as their parent."""
    owners = (type_token, urn_type(parent) if parent else "")
    return _is_own_type(type_token) and any(owner.startswith(f"{tokens.COMPONENT_PACKAGE}:") for owner in owners)


async def _run_transform(transform: Any, args: pulumi.ResourceTransformArgs) -> Any:
    """Call a transform for Pulumi. After a violation, no resource that Pulumi could change is registered any more."""
    if not args.custom:
        current_program().transforms.setdefault(args.type_, {})[transform] = None
    result = await _call_transform(transform, args)
    if args.custom:
        _stop_after_violation()
    return result


def _run_transformation(transformation: Any, args: pulumi.ResourceTransformationArgs) -> Any:
    if not _is_own_type(args.type_):
        return transformation(args)
    result = _call_transformation(transformation, args)
    _stop_after_violation()
    return result


async def _call_transform(transform: Any, args: pulumi.ResourceTransformArgs, *, is_sample: bool = False) -> Any:
    declaration = Declaration.of(args, is_sample=is_sample)
    given = copy.copy(args.opts)
    result = transform(args)
    if inspect.isawaitable(result):
        result = await result
    if result is None:
        return None
    if result.opts is None:  # Pulumi then keeps the options.
        result = pulumi.ResourceTransformResult(result.props, given)
    return _accept(transform, args, declaration, result)


def _call_transformation(
    transformation: Any, args: pulumi.ResourceTransformationArgs, *, is_sample: bool = False
) -> Any:
    declaration = Declaration.of(args, is_sample=is_sample)
    # The SDK also uses arguments that a transformation has changed in place.
    result = transformation(args) or pulumi.ResourceTransformationResult(args.props, args.opts)
    return _accept(transformation, args, declaration, result)


def _accept(function: Any, args: Args, declaration: Declaration, result: Result) -> Result | None:
    """Return the result to use. If it has violations, record them and return None."""
    violations = tuple(declaration.violations(result))
    if not violations:
        declaration.complete(result)
        return result
    kind = "transform" if isinstance(args, pulumi.ResourceTransformArgs) else "transformation"
    author = f"the {kind} {getattr(function, '__name__', type(function).__name__)}"
    current_program().option_violations.setdefault((args.type_, author, violations), set()).add(args.name)
    return None


async def _try_sample(sample: Sample, transformations: Sequence[Any], transforms: Iterable[Any]) -> None:
    with _without_side_effects():
        for transformation in transformations:
            with suppress(Exception):
                _call_transformation(transformation, sample.transformation_args(), is_sample=True)
        for transform in transforms:
            with suppress(Exception):
                await _call_transform(transform, sample.transform_args(), is_sample=True)


def _stop_after_violation(outcome: str = "") -> None:
    """Raise ``pulumi.RunError`` with all violations so far, if there are any."""
    lines = []
    for (type_token, author, violations), names in sorted(current_program().option_violations.items()):
        options = defaultdict(list)
        for verb, option in violations:
            options[verb].append(option)
        changes = "; ".join(f"{verb} {join_names(listed)}" for verb, listed in options.items())
        lines.append(f"  {type_token} {name_list(sorted(names))}: {author} {changes}")
    if lines:
        raise pulumi.RunError("\n".join([f"a transform switches a guard off{outcome}", *lines, _FIX]))
