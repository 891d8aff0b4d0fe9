"""Sort map keys as Talos's YAML encoder does: numbers first, then strings in natural order."""

from collections.abc import Iterable
from functools import cmp_to_key, lru_cache
from typing import Any

from talos_stacks.machinery.yaml.emit import Verbatim
from talos_stacks.machinery.yaml.resolve import resolve_plain

# The order of keys of different types.
_RANKS = {"bool": 0, "int": 1, "float": 2, "null": 3, "str": 4, "timestamp": 5}


def in_go_order(keys: Iterable[str]) -> tuple[str, ...]:
    """Return map keys in the order in which Talos writes them."""
    return _sort_keys(tuple(keys))


def with_sorted_keys(value: Any) -> Any:
    """Return a copy of a value in which every mapping has the order of a Go map."""
    if isinstance(value, dict):
        return {key: with_sorted_keys(value[key]) for key in in_go_order(value)}
    return [with_sorted_keys(item) for item in value] if isinstance(value, list) else value


@lru_cache(maxsize=1024)
def _sort_keys(keys: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(sorted(keys, key=cmp_to_key(_compare_keys)))


def _compare_keys(left: str, right: str) -> int:
    if not isinstance(left, Verbatim) and not isinstance(right, Verbatim):
        return -1 if _is_before(left, right) else 1
    kinds, numbers = zip(*(_number(key) for key in (left, right)), strict=True)
    if None not in numbers and numbers[0] != numbers[1]:
        return -1 if numbers[0] < numbers[1] else 1
    return _RANKS[kinds[0]] - _RANKS[kinds[1]]


def _number(key: str) -> tuple[str, float | None]:
    kind, value = resolve_plain(str(key)) if isinstance(key, Verbatim) else ("str", key)
    return kind, float(value) if kind in ("bool", "int", "float") else None


def _is_before(left: str, right: str) -> bool:
    index = next((index for index, (a, b) in enumerate(zip(left, right, strict=False)) if a != b), None)
    if index is None:
        return len(left) < len(right)
    a, b = left[index], right[index]
    in_digits = index > 0 and _is_digit(left[index - 1])
    if a.isalpha() and b.isalpha():
        return a < b
    if a.isalpha() or b.isalpha():
        return a.isalpha() if in_digits else b.isalpha()
    first, second = _digits(left, index), _digits(right, index)
    leading_digit = "1" if "0" in (a, b) and _has_number_before(left, index) else ""
    numbers = int(leading_digit + first or 0), int(leading_digit + second or 0)
    if numbers[0] != numbers[1]:
        return numbers[0] < numbers[1]
    return len(first) < len(second) if len(first) != len(second) else a < b


def _is_digit(char: str) -> bool:
    return char.isdecimal()


def _digits(text: str, index: int) -> str:
    end = index
    while end < len(text) and _is_digit(text[end]):
        end += 1
    return text[index:end]


def _has_number_before(text: str, index: int) -> bool:
    """Return whether the digits directly before an index include a nonzero digit."""
    start = index
    while start > 0 and _is_digit(text[start - 1]):
        start -= 1
    return text[start:index].strip("0") != ""
