"""Parse the flags of a simulated Kubernetes component as the real program does when it starts.

Only names and value types are checked. The error texts are those of kube-apiserver v1.34.3.
"""

import re

from talos_stacks.machinery.component_arguments import FLAG, table_of
from talos_stacks.machinery.releases.versions import parse_tag
from talos_stacks.simulator.machine.documents import Document, section

_VALUES = {
    "bool": (r"1|t|T|TRUE|true|True|0|f|F|FALSE|false|False", 'strconv.ParseBool: parsing "{}": invalid syntax'),
    "int": (r"[-+]?(0[xX][0-9a-fA-F_]+|0[bBoO][0-7_]+|[0-9_]+)", 'strconv.ParseInt: parsing "{}": invalid syntax'),
    "float": (r"[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?", 'strconv.ParseFloat: parsing "{}": invalid syntax'),
    "duration": (r"[-+]?(0|((\d+\.?\d*|\.\d+)(ns|us|µs|μs|ms|s|m|h))+)", 'time: invalid duration "{}"'),
}


def extra_flags(component: Document) -> tuple[tuple[str, str], ...]:
    """Return the ``extraArgs`` of a component's configuration as pairs; a list repeats its flag."""
    return tuple(
        (str(name), str(value).lower() if isinstance(value, bool) else str(value))
        for name, configured in section(component.get("extraArgs")).items()
        for value in (configured if isinstance(configured, list) else [configured])
    )


def flag_error(component: str, version: str, flags: tuple[tuple[str, str], ...]) -> str:
    """Return why a component of this Kubernetes version exits at once with these flags, or an empty string."""
    table, release = table_of(component, FLAG), parse_tag(version)
    minor = release.contract if release else max(table.releases)
    for flag, value in flags:
        name = flag.replace("_", "-")
        kind = table.entry(name, minor)
        if kind is None and minor > max(table.releases) and name not in table.histories:
            continue  # an untested version may have added it
        if kind is None:
            return f"unknown flag: --{flag}"
        if kind in _VALUES and not re.fullmatch(_VALUES[kind][0], value):
            return f'invalid argument "{value}" for "--{name}" flag: {_value_error(kind, value)}'
    return ""


def _value_error(kind: str, value: str) -> str:
    if kind == "duration" and (match := re.fullmatch(r"\d+([a-z]*)", value)):
        problem = f'unknown unit "{match[1]}"' if match[1] else "missing unit"
        return f'time: {problem} in duration "{value}"'
    return _VALUES[kind][1].format(value)
