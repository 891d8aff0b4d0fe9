"""What all resources of the cloud have in common: they name others, which must be there and stay as long."""

from collections.abc import Iterator
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Cloud, Things, users
from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value


class Thing(Resource):
    """One kind of resource."""

    kind: str
    """What it is called in messages and limits."""
    needs: tuple[tuple[str, str], ...] = ()
    """Properties that name another thing, by their path (``*`` is any item), with the kind of that thing."""
    lets_go: frozenset[str] = frozenset()
    """Those of them that may be deleted before."""
    told: tuple[str, ...] = ()
    """Inputs that the cloud tells of one that is imported, beside its name. A provider cannot know the others."""
    computed: tuple[str, ...] = ()
    """Outputs that are known afterwards."""

    def __init__(self, cloud: Cloud) -> None:
        """Stand in for the SDK's resource."""
        self._cloud = cloud

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """What is not said is the place, and what the cloud chooses."""
        kept = {name: (state or {}).get(name, UNKNOWN) for name in self.computed}
        return {**self._cloud.places(self.schema), **kept, **inputs}

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Return the facts that are remembered of it; raise ``ProviderError`` for what the cloud refuses."""
        return {}

    def outputs(self, identity: str, planned: Properties) -> Properties:
        """Return what the cloud chose."""
        return {}

    def identify(self, planned: Properties) -> str:
        """Return the id of a new one."""
        return self._cloud.identity(planned)

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Make it, within the quota."""
        self._cloud.authorize(planned)
        identity = self.identify(planned)
        with self._cloud.change() as things:
            count, most = sum(each["kind"] == self.kind for each in things.values()), self._cloud.limit(self.kind)
            if most is not None and count >= most:
                raise ProviderError(f"quota exceeded for {self.kind}: requested 1, but already used {count} of {most}")
            self._keep(identity, planned, things)
        return identity, {**planned, **self.outputs(identity, planned)}

    async def read(self, identity: str, state: Properties) -> Properties | None:
        """Tell whether it is still there."""
        self._cloud.authorize(state)
        return state if self._cloud.holds(identity) else None

    async def adopt(self, identity: str) -> tuple[str, Properties]:
        """Tell what was there before of itself."""
        place = self._cloud.places(self.schema)
        self._cloud.authorize(place)
        with self._cloud.change() as things:
            found = things.get(identity, {})
        if found.get("kind") != self.kind:
            raise ProviderError(f"{self.kind} {identity} could not be found")
        seen = {"name": found["name"], **found.get("state", {})}
        seen |= self.outputs(identity, {**dict.fromkeys(self.computed, UNKNOWN), **seen}) if self.told else {}
        return identity, {**place, **{name: value for name, value in seen.items() if name in self.schema.outputs}}

    async def update(self, identity: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Change it."""
        self._cloud.authorize(planned)
        with self._cloud.change() as things:
            if identity not in things:
                raise ProviderError(f"{self.kind} {identity} could not be found")
            self._keep(identity, planned, things)
        return planned

    async def delete(self, identity: str, state: Properties) -> None:
        """Take it away; what something else needs is refused."""
        self._cloud.authorize(state)
        with self._cloud.change() as things:
            if needing := users(things, identity):
                names = ", ".join(f"{each['kind']} {each['name']}" for each in needing)
                raise ProviderError(f"{self.kind} {state.get('name', identity)} is in use by {names}")
            things.pop(identity, None)

    def _keep(self, identity: str, planned: Properties, things: Things) -> None:
        uses = []
        for path, kind in self.needs:
            for other in _at(planned, path.split(".")):
                if things.get(other, {}).get("kind") != kind:
                    raise ProviderError(f"{path}: {kind} {other} could not be found")
                uses += [] if path in self.lets_go else [other]
        facts = self.settle(identity, planned, things)
        known = {"kind": self.kind, "name": planned.get("name", identity), "uses": uses}
        if self.told:
            known["state"] = {name: planned[name] for name in self.told if planned.get(name) not in (None, UNKNOWN)}
        things[identity] = {**known, **facts}


def _at(value: Value, path: list[str]) -> Iterator[str]:
    if not path:
        yield from [] if value is None else [value]
    elif path[0] == "*":
        for item in value or ():
            yield from _at(item, path[1:])
    elif isinstance(value, dict):
        yield from _at(value.get(path[0]), path[1:])
