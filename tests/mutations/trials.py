"""A pytest plugin that tests each mutant in a fork of one pytest process.

Cosmic Ray's own distributors edit the checkout and start pytest for each mutant, which takes longer than most tests.
"""

import contextlib
import gc
import importlib
import multiprocessing
import os
import tempfile
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from types import CodeType, FunctionType

import psutil
import pytest
from _pytest.runner import runtestprotocol
from cosmic_ray.mutating import mutate_code
from cosmic_ray.work_item import MutationSpec, TestOutcome, WorkerOutcome, WorkItem, WorkResult

from tests.checkout import ROOT
from tests.mutations.operators import OPERATORS
from tests.mutations.selection import Candidate


class Trials:
    def __init__(
        self, work: Sequence[tuple[WorkItem, list[list[Candidate]]]], on_result: Callable[[WorkItem, WorkResult], None]
    ):
        self._work = work
        self._on_result = on_result
        self._items = {}
        self._functions = defaultdict(list)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session):
        if session.testsfailed:
            raise session.Interrupted("a test file cannot be collected")
        self._items = {item.nodeid: item for item in session.items}
        self._find_functions()
        for mutant, rounds in self._work:
            self._on_result(mutant, self._test(mutant.mutations[0], rounds))
        return True

    def _find_functions(self) -> None:
        for path in {mutant.mutations[0].module_path for mutant, _ in self._work}:
            name = ".".join(path.with_suffix("").parts).removesuffix(".__init__")
            importlib.import_module(f"talos_stacks.{name}" if name.startswith("components.") else name)
        gc.unfreeze()
        for found in gc.get_objects():
            if type(found) is FunctionType and found.__code__.co_name != "<lambda>":
                self._functions[found.__code__.co_filename].append(found)
        gc.freeze()

    def _test(self, mutation: MutationSpec, rounds: list[list[Candidate]]) -> WorkResult:
        path = ROOT / mutation.module_path
        source = mutate_code(path.read_text(encoding="utf-8"), OPERATORS[mutation.operator_name], mutation.occurrence)
        code = compile(source, path, "exec", dont_inherit=True)
        passed, unusable = 0, ""
        for candidates in rounds:
            tests = [test for test in candidates if test.test in self._items]
            while failed := self._first_failure(tests, code):
                broken = self._first_failure(tests[: tests.index(failed) + 1], None)
                if broken is None:
                    return WorkResult(WorkerOutcome.NORMAL, failed.test, TestOutcome.KILLED, diff="")
                unusable += f"; {broken.test} fails without the mutant"
                tests.remove(broken)
            passed += len(tests)
        return WorkResult(WorkerOutcome.NORMAL, f"{passed} tests{unusable}", TestOutcome.SURVIVED, diff="")

    def _first_failure(self, tests: Sequence[Candidate], code: CodeType | None) -> Candidate | None:
        """Return the first test that fails, hangs or ends its process."""
        if not tests:
            return None
        results, sender = multiprocessing.Pipe(duplex=False)
        with results, tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
            child = multiprocessing.get_context("fork").Process(target=self._run, args=(tests, code, folder, sender))
            child.start()
            sender.close()
            try:
                return next((test for test in tests if not _passes(test, results)), None)
            finally:
                for process in (*psutil.Process(child.pid).children(recursive=True), child):
                    with contextlib.suppress(psutil.NoSuchProcess):
                        process.kill()
                child.join()

    def _run(self, tests: Sequence[Candidate], code: CodeType | None, folder: str, results) -> None:
        os.setsid()  # a broken guard may signal its process group
        if code:
            mutated = {(inner.co_qualname, inner.co_firstlineno): inner for inner in _code_objects(code)}
            for function in self._functions[code.co_filename]:
                original = function.__code__
                function.__code__ = mutated.get((original.co_qualname, original.co_firstlineno), original)
        items = [self._items[test.test] for test in tests]
        items[0].config._tmp_path_factory._basetemp = Path(folder)
        for item, following in zip(items, [*items[1:], None], strict=True):
            results.send(not any(report.failed for report in runtestprotocol(item, log=False, nextitem=following)))


def _passes(test: Candidate, results) -> bool:
    try:
        return results.poll(15 + 4 * (test.setup + test.seconds)) and results.recv()
    except EOFError:
        return False


def _code_objects(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _code_objects(constant)
