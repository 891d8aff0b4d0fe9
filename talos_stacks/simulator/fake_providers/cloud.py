"""What pretended clouds have in common: what is there, what of it something else needs, and how much there can be."""

import contextlib
import os
import re
import uuid
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.simulator.fake_providers.machines import Machines
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import ResourceSchema
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import Properties
from talos_stacks.simulator.stackfile import StackError, StackFile, read

Things = dict[str, dict[str, Any]]
"""What is there by id: ``kind`` and ``name`` of each, the ids that it ``uses``, and facts of its kind."""


class Cloud:
    """One configured provider and what it reaches."""

    name: str
    """What the file is called in which the lab keeps it."""
    limits: str
    """The variable that makes the cloud small, such as ``hosts=2,server=10``: by kind how many there can be."""

    def __init__(
        self,
        machines: Machines,
        store: Store | None = None,
        named: Callable[[], Mapping[str, Mapping[str, Any]]] = dict,
    ) -> None:
        """Keep what is made in ``store``, else in the lab's own; ``named`` is what was there before."""
        self.machines = machines
        self._store = store or Store(self.name, ("things",))
        self._named = named

    def places(self, schema: ResourceSchema) -> Properties:
        """Return where a resource is made that does not say it."""
        raise NotImplementedError

    def authorize(self, place: Properties) -> None:
        """Raise what the cloud answers to a provider without a configuration, and in a place that it has not."""
        raise NotImplementedError

    def identity(self, planned: Properties) -> str:
        """Return the id of something new."""
        return str(uuid.uuid4())

    @contextlib.contextmanager
    def change(self) -> Iterator[Things]:
        """Give what is there to change; nothing is kept when the block fails."""
        with self._store.change() as state:
            for identity, thing in self._named().items():
                state["things"].setdefault(identity, {"uses": [], **thing})
            yield state["things"]

    def holds(self, identity: str) -> bool:
        """Tell whether something is there."""
        return identity in self._store.read()["things"]

    def limit(self, kind: str) -> int | None:
        """Return how many of a kind there can be; None for as many as are asked for."""
        said = os.environ.get(self.limits) or ""
        if said and not re.fullmatch(r"[a-z ]+=[0-9]+(,[a-z ]+=[0-9]+)*", said):
            raise ProviderError(f"{self.limits} is {said!r}; write it as hosts=2,server=10, or leave it out")
        given = dict(each.split("=") for each in said.split(",") if each)
        return int(given[kind]) if kind in given else None


def named(of: Callable[[StackFile], Things]) -> Things:
    """Return by id what ``of`` finds in the stack files, which is there before anything runs; nothing outside a lab."""
    home, stack = os.environ.get("LAB_HOME"), os.environ.get("LAB_STACK")
    if not home or not stack:
        return {}
    try:
        layers = read(stack, Path(home) / stack / "project").layers
    except StackError:
        return {}
    return {identity: thing for each in layers for identity, thing in of(each).items()}


def users(things: Things, identity: str, kind: str | None = None) -> list[dict[str, Any]]:
    """Return what needs a thing, all of it or one kind."""
    return [each for each in things.values() if identity in each["uses"] and kind in (None, each["kind"])]
