"""A pytest plugin that runs only one slice of a file's tests."""

import pytest


def pytest_addoption(parser):
    parser.addoption("--slice", action="append", default=[], metavar="FILE:NUMBER:COUNT")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    for option in config.option.slice:
        file, number, count = option.split(":")
        groups = {}
        for item in items:
            if item.nodeid.startswith(f"{file}::"):
                groups.setdefault(file if _may_need_earlier_tests(item) else item.nodeid, []).append(item)
        others = set()
        for index, group in enumerate(groups.values()):
            if index * int(count) // len(groups) + 1 != int(number):
                others.update(group)
        items[:] = [item for item in items if item not in others]


def _may_need_earlier_tests(item) -> bool:
    """Return whether a test's arguments lead to a fixture that the file shares, such as a cluster."""
    if item.get_closest_marker("independent"):
        return False
    definitions = item._fixtureinfo.name2fixturedefs
    pending = list(item._fixtureinfo.argnames)
    while pending:
        name = pending.pop()
        for fixture in definitions.get(name, ()):
            if fixture.scope in ("module", "class"):
                return True
            pending += [argument for argument in fixture.argnames if argument != name]
    return False
