"""From a raw part of a stack file to its model, or to everything that is wrong with it at once."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import TypeVar

from pydantic import BaseModel, ValidationError
from pydantic_core import ErrorDetails

from talos_stacks.findings import Finding, Path, Place, nearest
from talos_stacks.topology.error_messages import follows, translate
from talos_stacks.topology.error_recovery import DROP, Draft
from talos_stacks.topology.hints import renamed
from talos_stacks.topology.introspection import example_of, field_at, keys_at
from talos_stacks.topology.rules.rule import Rule

M = TypeVar("M", bound=BaseModel)
# Each round takes out what the one before has shown to be faulty; two or three are the rule.
_ROUNDS = 20


def parse(draft: Draft, shape: type[M]) -> tuple[list[Finding], M | None]:
    """Return the faults of single values, and the model of what is left without them where that is possible."""
    faults: list[Finding] = []
    context = {"roles": sorted(draft.keys(("roles",)))}
    for _ in range(_ROUNDS):
        try:
            return faults, shape.model_validate(draft.value(), context=context)
        except ValidationError as error:
            before = dict(draft.damaged)
            faults.extend(_take_out(error, draft, shape))
            if len(draft.damaged) == len(before):
                break
    return faults, None


def apply(rules: Iterable[Rule[M]], model: M, draft: Draft) -> tuple[list[Finding], list[Finding]]:
    """Return the faults and the warnings that rules find, except where they look at what was faulty by itself."""
    faults: list[Finding] = []
    warnings: list[Finding] = []
    for rule in rules:
        (warnings if rule.warning else faults).extend(_found(rule, model, draft))
    return faults, warnings


def _take_out(error: ValidationError, draft: Draft, shape: type[BaseModel]) -> Iterator[Finding]:
    """Yield the faults of one round and change the draft so that the next one is without them."""
    found = [(draft.place(_loc(each)), each) for each in error.errors(include_url=False) if not follows(each)]
    # A key that was misspelt is there, only not under its name.
    unknown = [place for place, each in found if each["type"] == "extra_forbidden"]
    meant = {name for place in unknown if (name := _meant(place, draft, shape))[-1]}
    for place, each in found:
        also = (*place[:-1], *each.get("ctx", {}).get("also", ()))
        known = place in meant or any(draft.is_damaged(on) for on in (place, also)) or draft.holds_damage(place)
        if not known:
            yield translate(each, place, shape, draft.keys(place[:-1]))
    for place, _ in found:
        field = field_at(shape, place)
        draft.change(place, example_of(field) if field is not None and field.is_required() else DROP)
    for place in meant:
        if not draft.holds_damage(place):
            draft.change(place, DROP)


def _meant(place: Path, draft: Draft, shape: type[BaseModel]) -> Path:
    """Return the place whose key an unknown one may have been meant to be; it ends with nothing where there is none."""
    above, key = place[:-1], str(place[-1])
    keys = keys_at(shape, above, draft.keys(above))
    return (*above, renamed(key, keys) or nearest(key, keys))


def _loc(error: ErrorDetails) -> Path:
    """Where an error is; what is wrong with a key itself has ``[key]`` behind it, which is no key of the file."""
    loc = error["loc"]
    return loc[:-1] if loc[-1:] == ("[key]",) and error["type"] != "extra_forbidden" else loc


def _found(rule: Rule[M], model: M, draft: Draft) -> Iterator[Finding]:
    if any(draft.spoils(pattern) for pattern in rule.reads):
        return
    for found in rule.check(model):
        path = draft.place(found.place.path)
        if not any(draft.is_damaged(each) for each in (path, *map(draft.place, found.also))):
            yield replace(found, place=Place(path=path), also=())
