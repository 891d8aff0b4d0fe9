"""Send the recorded requests to a fake provider, and compare its responses with those of the real plugin."""

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from google.protobuf.json_format import MessageToDict, ParseDict
from pulumi.runtime.proto import provider_pb2 as proto

from talos_stacks.state import SIGNATURE_KEY, urn_name, urn_type
from tests.components.platforms.plugin import LocalPlugin, StepError
from tests.components.platforms.sites import Site
from tests.contract.providers import recordings

_UUID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")


class Platform(Protocol):
    """What a platform's module defines. A path has the last two parts of the type and no list indexes."""

    PACKAGE: str
    SECRETS: Mapping[str, str]
    """The dummy value that a recording gets for each property that is secret, by the property's name."""
    ASSIGNED: Collection[str]
    """The outputs whose value the platform chooses, such as ``vmLegacy:VmLegacy.macAddresses``. The fake must have a
    value too. ``*`` stands for any type. IDs need no entry."""
    DIFFERENCES: Mapping[str, str]
    """The reason for each accepted difference, by path, or by operation and path as in ``Import file:File.error``.
    The second form may have wildcards."""
    SETS: Collection[str]
    """The names of the lists that are sets, which the real plugin orders by a hash. A platform may omit this."""
    UNDECLARED: Collection[str]
    """The types that the fake has for users' own programs, and that this program never declares."""
    BEFORE: Mapping[str, Callable[[Site, Callable[[Any], Any]], None]]
    """What was done to the platform by hand before a ``SCENARIO/STEP``. It gets a function that translates IDs."""

    def site(self, scenario: str, folder: Path) -> Site:
        """Return the platform as it was before a scenario."""

    def stacks(self) -> Iterable[dict[str, Any]]:
        """Return the arguments of ``mocked.requests`` for stacks that together set every input."""


class Mismatch(NamedTuple):
    operation: str
    path: str
    real: Any
    fake: Any
    location: str


class Replay:
    """One scenario. The values that the real platform assigned are replaced by the fake's in later calls."""

    def __init__(self, name: str, platform: Platform, scenario: str, folder: Path) -> None:
        self._calls, self._platform, self._scenario = recordings.load(name, scenario), platform, scenario
        self._site = platform.site(scenario, folder)
        self._plugin = LocalPlugin(self._site.provider())
        self._assigned: dict[str, str] = {}

    def mismatches(self) -> Iterable[Mismatch]:
        step = None
        for call in self._calls:
            if call["step"] != step and (change := self._platform.BEFORE.get(f"{self._scenario}/{call['step']}")):
                change(self._site, self.translate)
            step = call["step"]
            yield from self._compare(call)

    def translate(self, value):
        if isinstance(value, dict):
            return {key: self.translate(item) for key, item in value.items()}
        if isinstance(value, list):
            return [self.translate(item) for item in value]
        if not isinstance(value, str):
            return value
        return self._assigned.get(value) or _UUID.sub(lambda match: self._assigned.get(match[0], match[0]), value)

    def _compare(self, call):
        operation, urn = recordings.operation(call), call.get("urn")
        kind = short_type(urn_type(urn) if urn else call["request"].get("tok", "provider"))
        request = self.translate(call["request"]) | ({"urn": urn} if urn else {})
        location = f"{self._scenario}/{call['step']} {urn_name(urn or '')}"
        try:
            response = self._plugin.call(
                call["method"], ParseDict(request, getattr(proto, f"{call['method']}Request")())
            )
        except StepError as error:
            if "error" not in call:
                yield Mismatch(operation, f"{kind}.error", None, str(error), location)
            return
        if "error" in call:
            yield Mismatch(operation, f"{kind}.error", call["error"], None, location)
            return
        responses = (call["response"], revealed(MessageToDict(response)))
        real, fake = (_facts(operation, self._with_sorted_sets(item)) for item in responses)
        pairs = [(path, real.get(path), fake.get(path)) for path in sorted(real.keys() | fake.keys())]
        if operation in ("Create", "Read", "Import", "Update", "Invoke"):
            pairs = [pair for pair in pairs if not self._learn(operation, kind, *pair)]
        for path, expected, actual in pairs:
            if self.translate(expected) != actual:
                yield Mismatch(operation, f"{kind}.{without_indexes(path)}", expected, actual, f"{location} {path}")

    def _with_sorted_sets(self, value, name=""):
        if isinstance(value, dict):
            return {key: self._with_sorted_sets(item, key) for key, item in value.items()}
        if isinstance(value, list) and name in getattr(self._platform, "SETS", ()):
            return sorted(self.translate(value), key=lambda item: sorted(leaves(item).items()))
        return value

    def _learn(self, operation, kind, path, real, fake):
        """Return whether the platform assigns this value and both have one. If so, remember the pair."""
        name = without_indexes(path).removeprefix("inputs.")
        is_assigned = not {f"{kind}.{name}", f"*.{name}"}.isdisjoint(self._platform.ASSIGNED)
        if not (real and fake and (is_assigned or (operation, name) == ("Create", "id"))):
            return False
        if isinstance(real, str) and isinstance(fake, str) and real != fake:
            is_same_format = _UUID.search(real) and _UUID.sub("", real) == _UUID.sub("", fake)
            pairs = zip(_UUID.findall(real), _UUID.findall(fake), strict=True) if is_same_format else [(real, fake)]
            self._assigned |= dict(pairs)
            return is_assigned or bool(is_same_format)
        return True


def short_type(token):
    """Return a type token without its package and module, such as ``vmLegacy:VmLegacy``."""
    return token.rpartition("/")[2]


def without_indexes(path):
    return re.sub(r"\[\d+\]", "", path)


def leaves(value, path="", *, exact=False):
    """Return the values by path. Unless ``exact``, a zero value counts as missing, but an object of zeros does not."""
    if isinstance(value, dict) and value:
        children = [(f"{path}.{key}".lstrip("."), item) for key, item in value.items() if exact or key[:2] != "__"]
        present = {path: "an object"} if path and children else {}
    elif isinstance(value, list) and value and not path.endswith("__defaults"):
        children, present = [(f"{path}[{index}]", item) for index, item in enumerate(value)], {}
    else:
        return {path: "null" if value is None else value} if exact or value else {}
    return present | {key: leaf for name, item in children for key, leaf in leaves(item, name, exact=exact).items()}


def _facts(operation, response):
    """Return what must agree in a response."""
    if operation == "Check":
        return {"failures": bool(response.get("failures")), **leaves(response.get("inputs"), "inputs", exact=True)}
    if operation == "Diff":
        replaces = sorted({re.match(r"\w+", path)[0] for path in response.get("replaces", ())})
        return {
            "changes": response.get("changes"),
            "replaces": replaces,
            "diffs": [] if replaces else sorted(response.get("diffs", ())),
            "deleteBeforeReplace": bool(replaces and response.get("deleteBeforeReplace")),
        }
    if operation == "Configure":
        return {}
    outputs = response.get("properties") or response.get("return") or {}
    return leaves({**outputs, "inputs": response.get("inputs"), "id": response.get("id") or outputs.get("id")})


def revealed(value):
    if isinstance(value, dict):
        return revealed(value["value"]) if SIGNATURE_KEY in value else {k: revealed(v) for k, v in value.items()}
    return [revealed(item) for item in value] if isinstance(value, list) else value
