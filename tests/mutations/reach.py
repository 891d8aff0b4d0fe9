"""A pytest plugin that records with coverage.py which lines each in-process test of every CI run reaches.

There is one record for each test file. An outdated record can only select the wrong tests, which lowers the score.
It has only the functions that will be mutated, because all lines of the product would take too much time and memory.
"""

import ast
import hashlib
import json
from collections import defaultdict
from collections.abc import Iterable
from functools import cache
from pathlib import Path

import coverage
import pytest
from cosmic_ray.work_item import MutationSpec

from tests.checkout import ROOT
from tests.tiers import EVERY_COMMIT, tier_of

FOLDER = ROOT / "out/mutations/reach"
_WATCHED = FOLDER / "watched.json"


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


def watch(mutations: Iterable[MutationSpec]) -> None:
    """Limit the records to the functions of these mutations. A file tells the processes that run the tests."""
    lines = defaultdict(list)
    for module, function in sorted({(item.module_path.as_posix(), item.definition_name) for item in mutations}):
        lines[module] += [name for name in line_names(module).values() if name.startswith(f"{function}:")]
    FOLDER.mkdir(parents=True, exist_ok=True)
    _WATCHED.write_text(json.dumps(lines))


def record_path(file: str) -> Path:
    """Return where the record for the present text of a test file and of the watched functions is."""
    digest = hashlib.sha256((ROOT / file).read_bytes() + _WATCHED.read_bytes()).hexdigest()[:12]
    return FOLDER / f"{file}.{digest}.json"


def save_record(file: str, tests: dict) -> None:
    record_path(file).parent.mkdir(parents=True, exist_ok=True)
    record_path(file).write_text(json.dumps(tests))


def pytest_configure(config):
    config.pluginmanager.register(_Recorder())


class _Recorder:
    def __init__(self):
        self._watched = json.loads(_WATCHED.read_text())
        include = [str(ROOT / module) for module in self._watched]
        self._coverage = coverage.Coverage(data_file=None, config_file=False, include=include)
        self._coverage.set_option("run:disable_warnings", ["no-data-collected"])
        self._coverage.set_option("run:core", "ctrace")  # the default core has no contexts
        self._reports = {}
        self._running = None

    def pytest_collection_modifyitems(self, items):
        items[:] = [item for item in items if tier_of(item) in EVERY_COMMIT and not item.get_closest_marker("stack")]

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        if self._running is None:
            self._coverage.start()
        self._running = item
        self._coverage.switch_context(item.nodeid)
        return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        """Count what a shared fixture reaches for each test that uses it, not only for the first."""
        if fixturedef.scope == "function":
            return (yield)
        self._coverage.switch_context(f"{self._running.path}:{fixturedef.argname}")
        try:
            return (yield)
        finally:
            self._coverage.switch_context(self._running.nodeid)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item):
        report = yield
        self._reports.setdefault(item, []).append(report)
        return report

    def pytest_sessionfinish(self, session):
        """Save the records of the files whose tests have all passed, so that the next run repeats the others."""
        if self._running is None:
            return
        self._coverage.stop()
        reached = self._lines_by_context()
        files = defaultdict(dict)
        unproven = {item.path for item in session.items if not self._has_passed(item)}
        for item, reports in self._reports.items():
            if item.path in unproven:
                continue
            file = item.nodeid.partition("::")[0]
            lines = defaultdict(list)
            for context in (item.nodeid, *(f"{item.path}:{name}" for name in item.fixturenames)):
                for module, name in reached[context]:
                    lines[module].append(name)
            setup, *rest = (report.duration for report in reports)
            files[file][item.nodeid] = {"setup": setup, "seconds": sum(rest), "lines": lines}
        for file, tests in files.items():
            save_record(file, tests)

    def _has_passed(self, item):
        reports = self._reports.get(item)
        return bool(reports) and reports[-1].when == "teardown" and not any(report.failed for report in reports)

    def _lines_by_context(self):
        data = self._coverage.get_data()
        reached = defaultdict(set)
        for module, watched in self._watched.items():
            names = {number: name for number, name in line_names(module).items() if name in watched}
            for number, contexts in data.contexts_by_lineno(str(ROOT / module)).items():
                for context in contexts if number in names else ():
                    reached[context].add((module, names[number]))
        return reached
