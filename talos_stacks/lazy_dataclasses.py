"""Compile the generated methods of this project's dataclasses on first use.

Up to Python 3.12, ``dataclasses`` compiles six functions from text for each frozen class. A process imports several
hundred such classes and calls few of those functions, yet compiling them takes a fifth of the program's time.
"""

import dataclasses
from collections.abc import Callable
from functools import cached_property, partial
from typing import Any

_COMPILER = "_create_fn"
"""The private function that compiles one method. Python 3.13 compiles those of a class together, and lacks it."""


class _LazyMethod:
    """A descriptor that replaces itself with the compiled method."""

    def __init__(self, name: str, compile_method: Callable[[], Callable[..., Any]]) -> None:
        self.__name__ = name
        self._compile = compile_method

    @cached_property
    def _method(self) -> Callable[..., Any]:
        return self._compile()

    def __get__(self, instance: object, owner: type) -> Any:
        method = self._method
        for base in owner.__mro__:
            if vars(base).get(self.__name__) is self:
                method.__qualname__ = f"{base.__qualname__}.{self.__name__}"
                setattr(base, self.__name__, method)
        return method.__get__(instance, owner)

    def __call__(self, *arguments: object) -> Any:
        """Call the method. ``dataclasses`` wraps ``__repr__`` in a function, which does this."""
        return self._method(*arguments)


def defer_dataclass_methods() -> None:
    """Make the dataclasses that this project defines from now on lazy. Those of other packages stay as they are."""
    compile_now = vars(dataclasses).get(_COMPILER)
    if compile_now is None or compile_now.__module__ == __name__:
        return

    def compile_later(name: str, *arguments: Any, **options: Any) -> Any:
        module = (options.get("globals") or {}).get("__name__", "")
        if not module.startswith("talos_stacks."):
            return compile_now(name, *arguments, **options)
        return _LazyMethod(name, partial(compile_now, name, *arguments, **options))

    vars(dataclasses)[_COMPILER] = compile_later
