"""Keep the old names of attributes and keyword arguments working."""

import functools
import inspect
import warnings
from collections.abc import Callable
from pkgutil import resolve_name
from typing import Any, TypeVar

T = TypeVar("T", bound=Callable[..., Any])


def warn(name: str, successor: str) -> None:
    """Issue a DeprecationWarning at the first caller outside of this package and the import system."""
    level, frame = 1, inspect.currentframe()
    while frame and frame.f_globals.get("__package__") in (__package__, "importlib"):
        level += "_bootstrap" not in frame.f_code.co_filename  # `warnings` skips these frames by itself
        frame = frame.f_back
    warnings.warn(f"{name} is deprecated; use {successor}", DeprecationWarning, stacklevel=level)


def renamed(**successors: str) -> Callable[[T], T]:
    """Accept old names, given as ``old="new"``: a function's keyword arguments, or a class's and its attributes."""

    def decorate(target: Any) -> Any:
        if not inspect.isclass(target):
            return _accept_old_keywords(target, target.__qualname__, successors)
        for old, new in successors.items():
            setattr(target, old, _Alias(f"{target.__name__}.{old}", new))
        constructor = target.__init__
        if inspect.signature(constructor).parameters.keys() & successors.values():
            target.__init__ = _accept_old_keywords(constructor, target.__name__, successors)  # type: ignore[method-assign]
        return target

    return decorate


def retired_method(name: str, function: str) -> Callable[[type], type]:
    """Give a class a former method, which is the ``module:function`` that is imported on first use."""

    def decorate(target: type) -> type:
        setattr(target, name, _LazyMethod(function))
        return target

    return decorate


def retired_text(name: str, successor: str) -> Callable[[type], type]:
    """Give a class a former attribute, which is the text of another attribute."""

    def decorate(target: type) -> type:
        def text(instance: object) -> str:
            warn(f"{target.__name__}.{name}", f"str({successor})")
            return str(getattr(instance, successor))

        setattr(target, name, property(text))
        return target

    return decorate


def removed_field(name: str) -> Callable[[type], type]:
    """Let a class ignore a former optional keyword argument, whose attribute is always None."""

    def decorate(target: Any) -> Any:
        constructor = target.__init__

        @functools.wraps(constructor)
        def initialize(*arguments: Any, **keywords: Any) -> None:
            if keywords.pop(name, None) is not None:
                warn(f"{target.__name__}({name}=)", "the call without it")
            constructor(*arguments, **keywords)

        target.__init__ = initialize
        setattr(target, name, None)
        return target

    return decorate


class _LazyMethod:
    def __init__(self, function: str) -> None:
        self._function = function

    def __get__(self, instance: object, owner: type) -> Any:
        return resolve_name(self._function).__get__(instance, owner)


class _Alias:
    """A read-only attribute, method or class method under its old name."""

    def __init__(self, name: str, successor: str) -> None:
        self._name, self._successor = name, successor

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None and not hasattr(owner, self._successor):  # a field, which only instances have
            return self
        warn(self._name, self._successor)
        return getattr(owner if instance is None else instance, self._successor)


def _accept_old_keywords(function: Callable[..., Any], name: str, successors: dict[str, str]) -> Callable[..., Any]:
    @functools.wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        if keywords:
            for old in successors.keys() & keywords.keys():
                warn(f"{name}({old}=)", f"{successors[old]}=")
                keywords[successors[old]] = keywords.pop(old)
        return function(*arguments, **keywords)

    vars(call)["renamed"] = successors
    return call
