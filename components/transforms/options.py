"""The resource options on which safety rests. docs/reference/library.md#guarded-options has the same list."""

import copy
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pulumi

from talos_stacks.core import tokens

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

NOT_ADDED_TO_ANY = ("deleted_with", "replace_with", "replacement_trigger")
"""With these, something other than the stack file or ``--replace`` would replace a machine."""
NOT_ADDED_TO_COMPONENTS = ("retain_on_delete",)
"""The children of a component inherit it."""
NOT_ADDED_TO_OPERATIONS = (
    *NOT_ADDED_TO_COMPONENTS,
    *("delete_before_replace", "id", "ignore_changes", "import_", "replace_on_changes", "urn"),
)
"""Each step of a Talos or lifecycle resource is an operation on a node, which these would skip or start unplanned."""

LABELS = ("description", "metadata", "tags")
"""The inputs of a VM that do not affect its node. Pulumi ignores them only as long as no transform sets them."""

_OPERATION_PACKAGES = ("talos", "talos-lifecycle")
_INPUT_PATHS = ("ignore_changes", "replace_on_changes")
_HOOK_KINDS = (
    *("before_create", "after_create", "before_update", "after_update", "before_delete", "after_delete", "on_error"),
)
_ALL = sorted({*GUARDED, *NOT_ADDED_TO_ANY, *NOT_ADDED_TO_OPERATIONS})

Args = pulumi.ResourceTransformArgs | pulumi.ResourceTransformationArgs
Result = pulumi.ResourceTransformResult | pulumi.ResourceTransformationResult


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
    def of(cls, args: Args, *, is_sample: bool) -> "Declaration":
        """Copy what the arguments of a transform declare. A sample's tags include those of earlier transforms."""
        options = {name: _values(args.opts, name) for name in _ALL}
        if isinstance(args, pulumi.ResourceTransformArgs):
            del options["parent"]  # Pulumi does not take it from the result.
        labels = {name: args.props.get(name) for name in LABELS if args.type_ in tokens.MACHINES}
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
        return option in NOT_ADDED_TO_ANY or (package == tokens.COMPONENT_PACKAGE and option in NOT_ADDED_TO_COMPONENTS)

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
