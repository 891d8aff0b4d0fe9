"""Check the result of every transform and transformation that a program applies to our resources."""

import asyncio
import copy
import inspect
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

import pulumi
from pulumi.runtime import settings

from talos_stacks.core import tokens
from talos_stacks.findings import join_names
from talos_stacks.state import urn_type

from ..runtime.messages import name_list
from ..runtime.registry import current_program
from ..runtime.transform_patches import intercept_transforms, without_side_effects
from .options import Args, Declaration, Result
from .samples import Sample

_PACKAGES = {
    tokens.COMPONENT_PACKAGE,
    "talos",
    "talos-lifecycle",
    *(token.partition(":")[0] for token in tokens.MACHINES),
}
_FIX = (
    "leave these options as they are in `args.opts`, and add others with `ResourceOptions.merge(args.opts, ...)`"
    "; keep the tags in `args.props` too (docs/reference/library.md#guarded-options)"
)
_SAMPLE_SECONDS = 30
"""How long the samples may take. An asynchronous transform may wait for something that comes after the component."""


class GuardedComponent(pulumi.ComponentResource):
    """A component that programs declare. No transform can switch off a guard of the component or its descendants."""

    def __init__(self, type_token: str, name: str, opts: pulumi.ResourceOptions | None) -> None:
        intercept_transforms(_is_own_registration, _run_transform)
        opts = opts or pulumi.ResourceOptions()
        parent = opts.parent or settings.get_root_resource()
        if opts.transformations or (parent and parent._transformations):
            # The SDK sends the registrations that precede a rejected transformation. Only a transform can stop them.
            opts = opts.merge(pulumi.ResourceOptions(transforms=[_keep_resource]))
        super().__init__(type_token, name, None, opts)

    @property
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
    with without_side_effects():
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
