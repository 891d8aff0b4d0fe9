"""Test mutants of the guards, and print the score. The Makefile calls this as ``python -m tests.mutations``."""

import argparse
import hashlib
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence

import pytest
from cosmic_ray.work_db import use_db
from cosmic_ray.work_item import WorkItem, WorkResult

from tests.checkout import ROOT
from tests.mutations.mutants import harmless, mutants_of
from tests.mutations.operators import OPERATORS
from tests.mutations.reach import record_path, save_record
from tests.mutations.scope import KINDS, all_modules, modules_of
from tests.mutations.selection import Selection
from tests.mutations.trials import Trials
from tests.tiers import EVERY_COMMIT

GOAL = 0.95
SESSION = ROOT / "out/mutations/session.sqlite"


def parser() -> argparse.ArgumentParser:
    result = argparse.ArgumentParser(prog="python -m tests.mutations")
    result.add_argument("--module", nargs="+", type=_modules, help="paths of modules, or kinds of guards")
    result.add_argument(
        "--operators", nargs="+", choices=OPERATORS, default=list(OPERATORS), help="the kinds of breaks"
    )
    result.add_argument("--sample", type=_count, help="test only this many mutants")
    result.add_argument("--seed", default="0", help="selects the sample")
    result.add_argument("--tests", nargs="+", type=_test_files, help="use only the tests below these paths")
    result.add_argument("--budget", type=_count, default=120, help="the seconds of tests that a mutant gets")
    result.add_argument("--resume", action="store_true", help="skip the mutants that earlier runs have caught")
    result.add_argument("--workers", default="0", help="the processes that record which lines the tests reach")
    return result


def _count(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f'"{text}" is not a positive number')
    return int(text)


def _modules(name: str) -> list[str]:
    modules = modules_of(os.path.relpath(name, ROOT))
    if not modules:
        hint = f"name a module or folder that tests/mutations/scope.py does not exclude, or one of {', '.join(KINDS)}"
        raise argparse.ArgumentTypeError(f'"{name}" is not in the scope; {hint}')
    return modules


def _test_files(path: str) -> list[str]:
    path = os.path.relpath(path, ROOT)
    every_file = (file.relative_to(ROOT).as_posix() for file in (ROOT / "tests").rglob("test_*.py"))
    files = [file for file in every_file if file.startswith(path) and not file.startswith("tests/e2e/")]
    if not files:
        raise argparse.ArgumentTypeError(f'"{path}" is no file or folder with in-process tests')
    return files


def draw(mutants: Sequence[WorkItem], size: int | None, seed: str) -> list[WorkItem]:
    """Return a random sample. An edit of one module keeps the mutants that a seed draws from the others."""
    shuffled = sorted(mutants, key=lambda mutant: hashlib.sha256(f"{seed} {mutant.job_id}".encode()).digest())
    drawn = {mutant.job_id for mutant in shuffled[:size]}
    return [mutant for mutant in mutants if mutant.job_id in drawn]


def record_reach(files: Sequence[str], workers: str) -> None:
    missing = [file for file in files if not record_path(file).exists()]
    if not missing:
        return
    _print(f"==> recording which lines the tests of {len(missing)} files reach")
    tiers = [f"--tier={tier}" for tier in EVERY_COMMIT]
    options = ["-q", "-p", "tests.mutations.reach", "-n", workers, "-m", "not stack", *tiers]
    command = [sys.executable, "-m", "pytest", *options, *missing]
    if subprocess.run(command).returncode not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
        sys.exit("==> the tests fail without a mutant; correct that first")
    for file in missing:
        if not record_path(file).exists():
            save_record(file, {})


def run_trials(mutants: Sequence[WorkItem], files: Sequence[str], options: argparse.Namespace) -> dict[str, WorkResult]:
    with use_db(SESSION) as session:
        if not options.resume:
            session.clear()
        known = {mutant.job_id for mutant in session.work_items}
        session.add_work_items(mutant for mutant in mutants if mutant.job_id not in known)
        caught = {name for name, result in session.results if result.is_killed}
        selection = Selection(files)
        pending = [mutant for mutant in mutants if mutant.job_id not in caught]
        work = [(mutant, selection.rounds_for(mutant.mutations[0], options.budget)) for mutant in pending]

        def save(mutant: WorkItem, result: WorkResult) -> None:
            session.set_result(mutant.job_id, result)
            _print(f"{'caught  ' if result.is_killed else 'SURVIVED'}  {_describe(mutant)}  [{result.output}]")

        needed = sorted({test.file for _, rounds in work for tests in rounds for test in tests}) or files[:1]
        arguments = ["-qq", "--tb=no", "--max-warnings=1000", *needed]
        if work and pytest.main(arguments, plugins=[Trials(work, save)]) != pytest.ExitCode.OK:
            sys.exit("==> pytest did not finish; continue with RESUME=yes")
        return dict(session.results)


def summarize(mutants: Sequence[WorkItem], results: Mapping[str, WorkResult], equivalent: Mapping[str, str]) -> bool:
    """Print the score, and return whether it meets the goal."""
    for mutant in mutants:
        if mutant.job_id in equivalent:
            _print(f"equivalent  {_describe(mutant)}  [{equivalent[mutant.job_id]}]")
    tested = [results[mutant.job_id] for mutant in mutants if mutant.job_id not in equivalent]
    if not tested:
        _print("==> there is no mutant to test")
        return False
    caught = sum(result.is_killed for result in tested)
    score = f"{caught} of {len(tested)} mutants ({caught / len(tested):.1%}, and the goal is {GOAL:.0%})"
    _print(f"==> the tests caught {score}; {len(mutants) - len(tested)} more are equivalent")
    return caught >= GOAL * len(tested)


def main(arguments: Sequence[str]) -> int:
    options = parser().parse_args(arguments)
    modules = sorted(set().union(*options.module or [all_modules()]))
    files = sorted(set().union(*options.tests or [_test_files("tests/")]))
    mutants = [mutant for module in modules for mutant in mutants_of(module, options.operators)]
    equivalent, wording = harmless("equivalent"), harmless("wording")
    for name in sorted({*equivalent, *wording} - {mutant.job_id for mutant in mutants}):
        module, _, operator, *_ = name.split(" ")
        if module in modules and operator in options.operators:
            _print(f"==> tests/mutations/harmless/ lists a mutant that does not exist; remove it: {name}")
    counted = [mutant for mutant in mutants if mutant.job_id not in wording]
    _print(f"==> {len(counted)} mutants, without {len(mutants) - len(counted)} that change only a message's wording")
    sample = draw(counted, options.sample, options.seed)
    record_reach(files, options.workers)
    results = run_trials([mutant for mutant in sample if mutant.job_id not in equivalent], files, options)
    return 0 if summarize(sample, results, equivalent) else 1


def _describe(mutant: WorkItem) -> str:
    module, _, name = mutant.job_id.partition(" ")
    return f"{module}:{mutant.mutations[0].start_pos[0]}  {name}"


def _print(line: str) -> None:
    print(line, flush=True)  # noqa: T201


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that a running mutant is killed too
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit("==> interrupted; continue with RESUME=yes")
