"""Keep the constructors that components had before ``(name, args, opts)`` working."""

import functools
from collections.abc import Callable
from typing import Any, TypeVar, cast

from talos_stacks.deprecated.members import warn

T = TypeVar("T", bound=Callable[..., None])


def legacy_signature(legacy_init: Callable[..., None]) -> Callable[[T], T]:
    """Decorate ``__init__`` so that a call without a resource name goes to ``legacy_init``."""

    def decorate(init: T) -> T:
        component = init.__qualname__.partition(".")[0]

        @functools.wraps(init)
        def dispatch(self: object, *arguments: Any, **keywords: Any) -> None:
            if "name" in keywords or (arguments and isinstance(arguments[0], str)):
                init(self, *arguments, **keywords)
            else:
                warn(f"{component}() without a name", f"{component}(name, args, opts)")
                legacy_init(self, *arguments, **keywords)

        vars(dispatch)["legacy_init"] = legacy_init
        return cast(T, dispatch)

    return decorate
