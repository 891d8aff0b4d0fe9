"""Select the tests that need no lab, for ``pytest --without-lab``. They run on macOS too."""

import grimp

_SIMULATOR = "talos_stacks.simulator"
_LAB_FIXTURES = {"lab", "cluster"}
"""The fixtures of tests/conftest.py that import the simulator."""


def without_lab(items):
    """Return the tests that do not import the simulator, whether themselves, in a support module or in a fixture."""
    graph = grimp.build_graph("tests", "talos_stacks", cache_dir=None)
    pending = [name for name in graph.find_descendants(_SIMULATOR) if not name.startswith(f"{_SIMULATOR}.tools")]
    users = set()
    while pending:
        importers = {
            name for name in graph.find_modules_that_directly_import(pending.pop()) if name.startswith("tests.")
        }
        pending += importers - users
        users |= importers
    users.discard("tests.conftest")

    def needs_lab(item):
        fixtures = (fixture for found in item._fixtureinfo.name2fixturedefs.values() for fixture in found)
        modules = {item.module.__name__, *(fixture.func.__module__ for fixture in fixtures)}
        return modules & users or _LAB_FIXTURES & {*item.fixturenames} or item.get_closest_marker("stack")

    return [item for item in items if not needs_lab(item)]
