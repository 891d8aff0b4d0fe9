"""The time limit of an update, after which no further node begins."""

import time
from collections.abc import Collection
from dataclasses import dataclass
from typing import Self

from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names
from talos_stacks.machinery.go_formats import parse_go_duration

STOP_AFTER = "TALOS_STACKS_STOP_AFTER"
"""The user's variable, with a duration."""


class TimeLimitReached(OperationError):  # noqa: N818 - nothing has failed
    """The update ends with work left. Only an error keeps Pulumi from taking the remaining steps."""

    def __init__(self, left: Collection[str], *, begun: Collection[str] = (), kubernetes: str = "") -> None:
        """Name the nodes that are ``left`` untouched, and those that have ``begun`` and have steps left.

        ``kubernetes`` is the version of the control plane if only the kubelets of the ``left`` nodes lack it.
        """
        names = join_names(left, limit=20)
        places = []
        if left:
            places.append(f"upgrading the kubelet on {names}" if kubernetes else f"changing {names}")
        if begun:
            places.append(f"the remaining steps of {join_names(begun, limit=20)}")
        detail = f"stopped before {', and before '.join(places)}"
        if kubernetes:
            detail = f"the control plane runs Kubernetes {kubernetes}, and the update {detail}"
        super().__init__(progress.time_limit(f"{detail}; run `talos-stacks up` to continue"))


@dataclass(frozen=True)
class Deadline:
    """A moment in seconds since the epoch, so that processes can share it."""

    at: float

    @classmethod
    def after(cls, duration: str, *, start: float, source: str) -> Self:
        """Return the end of a duration. Raises ValueError, whose message names the option or variable ``source``."""
        nanoseconds = parse_go_duration(duration)
        # Go accepts a bare 0, which many tools read as "no limit".
        if nanoseconds is None or not duration[0].isdigit() or duration == "0":
            raise ValueError(f"{source}: {duration!r} is not a duration; use the units h, m and s, as in 2h or 1h30m")
        return cls(start + nanoseconds / 10**9)

    @property
    def has_passed(self) -> bool:
        """Whether the time is up."""
        return time.time() >= self.at
