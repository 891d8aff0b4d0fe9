"""The variables that templates can read, as paths such as ``facts.ingress.rules[].name``."""

from collections import deque
from collections.abc import Mapping
from functools import cache

from jinja2 import Undefined

from talos_stacks.machineconfig.templates.allowed_syntax import allowed_names
from talos_stacks.machineconfig.templates.context import context
from talos_stacks.machineconfig.templates.environment import Sandbox
from talos_stacks.topology import load
from tests.topology.stacks import HERE, cluster, clusters

_SANDBOX = Sandbox()


@cache
def _contexts():
    topologies = [load(cluster(file)) for file in (*clusters(), *sorted((HERE / "valid").glob("*.yaml")))]
    return [context(topology, node) for topology in topologies for node in topology.nodes]


def _items(value):
    return value.values() if isinstance(value, Mapping) else value if isinstance(value, list | tuple) else ()


def variables():
    """Yield each attribute of each class that an example reaches, by the shortest path to that class."""
    queue = deque((name, values[name]) for name in ("node", "cluster", "facts") for values in _contexts())
    path_by_class = {}
    while queue:
        path, value = queue.popleft()
        queue.extend((f"{path}[]", item) for item in _items(value))
        if type(value).__module__.startswith("talos_stacks") and path_by_class.setdefault(type(value), path) == path:
            for name in sorted(allowed_names(type(value))):
                attribute = _SANDBOX.getattr(value, name)
                if not isinstance(attribute, Undefined):
                    yield f"{path}.{name}"
                    queue.append((f"{path}.{name}", attribute))


def is_readable(path):
    """Return whether a template can read the variable in at least one example."""

    def read(value, steps):
        if isinstance(value, Undefined) or not steps:
            return not isinstance(value, Undefined)
        children = _items(value) if steps[0] == "[]" else [_SANDBOX.getattr(value, steps[0])]
        return any(read(child, steps[1:]) for child in children)

    root, *steps = path.replace("[]", ".[]").split(".")
    return any(read(values[root], steps) for values in _contexts())
