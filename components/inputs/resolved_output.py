"""Wait for an Output that a program has passed to a cluster, and check that it is a string."""

from dataclasses import dataclass, field

import pulumi

MANUAL = "docs/reference/library.md#outputs"


@dataclass(frozen=True)
class ResolvedOutput:
    """The result of an Output."""

    value: str | None = field(repr=False)
    """None if a preview does not know it, or if it has a problem."""
    is_secret: bool
    resources: set[pulumi.Resource]
    problem: str
    """An error and its fix, without the location and the value."""


async def resolve_output(output: pulumi.Output[object]) -> ResolvedOutput:
    """Wait for an Output."""
    value, problem = await output.future(), ""
    if value is None and not pulumi.runtime.is_dry_run():
        # In an update, the SDK does not tell None from an output of a resource that Pulumi has skipped.
        problem = (
            "is an Output without a value; pass one that its resource sets, and include that resource in the update"
            " if you use --target or --exclude"
        )
    elif not isinstance(value, str) and await output.is_known():
        found = "None" if value is None else f"the type {type(value).__name__}"
        problem = f"is an Output of {found}, but must be one string; select or convert the value with apply()"
    text = value if isinstance(value, str) else None
    return ResolvedOutput(text, await output.is_secret(), await output.resources(), problem)
