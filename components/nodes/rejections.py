"""Reject a step of Pulumi from a hook. An update stops at once, and a preview reports all rejections at its end."""

from collections.abc import Iterable

import pulumi


def unreadable_machine(error: object) -> str:
    """Return the obstacle for a machine that could not be checked. It continues a sentence after the node's name."""
    return (
        f"has a VM that could not be read ({error}); run the same command again once the platform answers and the"
        " credential may read the VM, or set `hold: true` to continue without the node"
    )


class Rejections:
    """The errors that hooks have found, under one summary."""

    def __init__(self, summary: str) -> None:
        self._summary = summary
        self._errors: list[str] = []

    def reject(self, errors: Iterable[str]) -> None:
        """Keep errors for the end of a preview. In an update, raise ``pulumi.RunError`` if there are any."""
        errors = list(errors)
        self._errors += errors
        if not pulumi.runtime.is_dry_run():
            self.raise_for(errors)

    def fail_preview(self, machines: Iterable[pulumi.Resource]) -> None:
        """Fail a preview with all errors, once Pulumi has planned the step of every machine."""
        if pulumi.runtime.is_dry_run():
            pulumi.Output.all(*(machine.urn for machine in machines)).apply(lambda _: self.raise_any())

    def raise_any(self) -> None:
        """Raise ``pulumi.RunError`` if a hook has found an error."""
        self.raise_for(self._errors)

    def raise_for(self, errors: Iterable[str]) -> None:
        """Raise ``pulumi.RunError`` if there are any errors."""
        if lines := [f"  {line}" for line in dict.fromkeys(errors)]:
            raise pulumi.RunError("\n".join([self._summary, *lines]))
