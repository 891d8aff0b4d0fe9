"""The public names of ``talos_stacks``, in the format of ``pinned/python_names.txt``."""

import inspect

from talos_stacks.components import exports
from tools.docs import python_api


def documented_names():
    return {f"{package}:{name}" for package in python_api.PACKAGES for name in python_api.exports(package)}


def library_names():
    for name, value in vars(exports).items():
        if not name.startswith("_") and getattr(value, "__module__", "").startswith("talos_stacks"):
            is_typed_dict = inspect.isclass(value) and issubclass(value, dict)
            yield f"talos_stacks:{name}{'' if is_typed_dict else _parameters(value)}"


def _parameters(function):
    words = []
    for parameter in inspect.signature(function).parameters.values():
        if parameter.kind is parameter.KEYWORD_ONLY and "*" not in words:
            words.append("*")
        words.append(parameter.name + ("" if parameter.default is parameter.empty else "="))
    return f"({', '.join(words)})"
