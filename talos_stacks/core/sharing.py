"""Do the work for a value once, however many nodes share that value.

Most of a node's machine config is the same object as in the other nodes of its role, because patches are merged without
copying what they leave unchanged. Comparing identities finds these parts without reading them.
"""

from collections.abc import Callable
from functools import wraps
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")
_MAX_RESULTS = 4096
"""Bounds the memory that the values of single nodes take. Shared results are computed again after a reset."""


def once_per_object(function: Callable[P, T]) -> Callable[P, T]:
    """Reuse the result of a pure function for identical positional arguments and equal keyword arguments.

    Nothing may modify the arguments or the result afterward.
    """
    results: dict[tuple[object, ...], tuple[T, object]] = {}

    @wraps(function)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        key = (*map(id, args), *kwargs.items())
        known = results.get(key)
        if known is None:
            if len(results) >= _MAX_RESULTS:
                results.clear()
            # The entry keeps the arguments alive, so that no other object can get their ids.
            known = results[key] = function(*args, **kwargs), args
        return known[0]

    return call
