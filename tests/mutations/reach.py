"""A pytest plugin that records which lines of the product each in-process test of a submission reaches.

There is one record for each test file, and it serves every sample. An outdated record can only select the wrong tests,
which lowers the score. coverage.py can tell tests apart only with a tracer, which runs for each line every time.
"""

import ast
import hashlib
import json
import zlib
from collections import defaultdict
from functools import cache
from pathlib import Path
from sys import monitoring

import pytest

from tests.checkout import ROOT
from tests.mutations.scope import all_modules
from tests.tiers import EVERY_COMMIT, tier_of

FOLDER = ROOT / "out/mutations/reach"
_TOOL = monitoring.COVERAGE_ID


@cache
def line_names(module: str) -> dict[int, str]:
    """Name each line of a function by the function and its text, so that a record outlasts edits of other lines."""
    source = (ROOT / module).read_text(encoding="utf-8")
    lines = source.split("\n")
    names = {}
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            for number in range(node.body[0].lineno, node.end_lineno + 1):
                names.setdefault(number, f"{node.name}: {lines[number - 1].strip()}")
    return names


@cache
def line_keys(module: str) -> dict[int, int]:
    """Return the number by which a record knows each line of a module's functions."""
    return {number: zlib.crc32(f"{module} {name}".encode()) for number, name in line_names(module).items()}


def record_path(file: str) -> Path:
    """Return where the record for the present text of a test file is."""
    return FOLDER / f"{file}.{hashlib.sha256((ROOT / file).read_bytes()).hexdigest()[:12]}.json"


def save_record(file: str, tests: dict[str, dict]) -> None:
    """Save the keys of all lines that a file reaches, and for each test a number with one bit for each of them."""
    keys = sorted(set().union(*(entry["lines"] for entry in tests.values())))
    for entry in tests.values():
        entry["lines"] = f"{int('0' + ''.join('01'[key in entry['lines']] for key in reversed(keys)), 2):x}"
    record_path(file).parent.mkdir(parents=True, exist_ok=True)
    record_path(file).write_text(json.dumps({"keys": keys, "tests": tests}))


def is_recorded(item: pytest.Item) -> bool:
    """A story runs the product in other processes, which a mutant does not reach."""
    return tier_of(item) in EVERY_COMMIT and not item.get_closest_marker("stack")


def pytest_configure(config):
    config.pluginmanager.register(_Recorder())


class _Lines:
    """Collects the lines that run. Each is reported once, and then costs nothing until it is taken."""

    def __init__(self):
        self._modules = {str(ROOT / module): module for module in all_modules()}
        self._reached = []
        monitoring.use_tool_id(_TOOL, __name__)
        monitoring.register_callback(_TOOL, monitoring.events.PY_START, self._on_start)
        monitoring.register_callback(_TOOL, monitoring.events.LINE, self._on_line)
        monitoring.set_events(_TOOL, monitoring.events.PY_START)

    def _on_start(self, code, _):
        if code.co_filename in self._modules:
            monitoring.set_local_events(_TOOL, code, monitoring.events.LINE)
        return monitoring.DISABLE

    def _on_line(self, code, number):
        self._reached.append((code, number))
        return monitoring.DISABLE

    def take(self) -> set[int]:
        """Return the keys of the lines that have run since the last call."""
        reached, self._reached = self._reached, []
        for code in {id(code): code for code, _ in reached}.values():
            monitoring.set_local_events(_TOOL, code, monitoring.events.NO_EVENTS)
            monitoring.set_local_events(_TOOL, code, monitoring.events.LINE)
        return {line_keys(self._modules[code.co_filename]).get(number) for code, number in reached} - {None}


class _Recorder:
    def __init__(self):
        self._lines = None
        self._of_fixtures = defaultdict(set)
        self._of_test = set()
        self._reports = []
        self._tests = defaultdict(dict)
        self._missing = defaultdict(set)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_finish(self, session):
        """Start after the product is loaded, or the first test would pay for naming all lines that ran then."""
        for item in filter(is_recorded, session.items):
            self._missing[item.path].add(item)
        self._lines = _Lines()

    def pytest_unconfigure(self):
        monitoring.free_tool_id(_TOOL)  # or the callbacks would run while Python takes this module apart

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        """Count what a shared fixture reaches for each test that uses it, not only for the first."""
        if fixturedef.scope == "function":
            return (yield)
        self._of_test |= self._lines.take()
        try:
            return (yield)
        finally:
            self._of_fixtures[fixturedef.baseid, fixturedef.argname] |= self._lines.take()

    def pytest_runtest_logreport(self, report):
        self._reports.append(report)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        """Save a file's record when all of its tests have passed, so that the next run repeats only the others."""
        self._of_test, self._reports = set(), []
        result = yield
        lines = self._of_test | self._lines.take()
        if not is_recorded(item) or any(report.failed for report in self._reports):
            return result
        for (base, name), of_fixture in self._of_fixtures.items():
            if name in item.fixturenames and item.nodeid.startswith(base):
                lines |= of_fixture
        file = item.nodeid.partition("::")[0]
        setup, *rest = (report.duration for report in self._reports)
        self._tests[file][item.nodeid] = {"setup": setup, "seconds": sum(rest), "lines": lines}
        self._missing[item.path].remove(item)
        if not self._missing[item.path]:
            save_record(file, self._tests.pop(file))
        return result
