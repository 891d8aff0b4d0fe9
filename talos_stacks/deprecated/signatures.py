"""Keep old signatures working, such as the constructors that components had before ``(name, args, opts)``."""

import functools
from collections.abc import Callable
from pkgutil import resolve_name
from typing import Any, TypeVar, cast

from talos_stacks.deprecated.members import warn

T = TypeVar("T", bound=Callable[..., Any])


def legacy_signature(legacy_init: Callable[..., None] | str) -> Callable[[T], T]:
    """Decorate ``__init__`` so that a call without a resource name goes to ``legacy_init``.

    A string names a function in ``components/deprecated.py``.
    """

    def resolve() -> Any:
        return (
            resolve_name(f"talos_stacks.components.deprecated:{legacy_init}")
            if isinstance(legacy_init, str)
            else legacy_init
        )

    def decorate(init: T) -> T:
        component = init.__qualname__.partition(".")[0]

        @functools.wraps(init)
        def dispatch(self: object, *arguments: Any, **keywords: Any) -> None:
            if "name" in keywords or (arguments and isinstance(arguments[0], str)):
                init(self, *arguments, **keywords)
            else:
                warn(f"{component}() without a name", f"{component}(name, args, opts)")
                resolve()(self, *arguments, **keywords)

        vars(dispatch)["resolve_legacy_init"] = resolve
        return cast(T, dispatch)

    return decorate


def removed_parameter(name: str, position: int) -> Callable[[T], T]:
    """Accept and ignore a former parameter of a function whose parameters are all required."""

    def decorate(function: T) -> T:
        @functools.wraps(function)
        def call(*arguments: Any, **keywords: Any) -> Any:
            if len(arguments) + len(keywords) > function.__code__.co_argcount:
                warn(f"{function.__name__}({name}=)", "the call without it")
                keywords.pop(name, None)
                arguments = arguments[:position] + arguments[position + 1 :]
            return function(*arguments, **keywords)

        return cast(T, call)

    return decorate
