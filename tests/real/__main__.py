"""``python -m tests.real``: validate the settings, ask, and run the steps until one fails."""

import asyncio
import os
import sys
import time

from talos_stacks.cli.errors import CliError
from tests.real.cluster import Cluster
from tests.real.expectations import FAILURES, StepSkippedError
from tests.real.project import Project
from tests.real.run import Run
from tests.real.settings import NODES, Settings, SettingsError, read_settings
from tests.real.steps import STEPS, skip_reason

_CONFIRMATION = "erase"


def main() -> int:
    try:
        settings = read_settings(os.environ, tuple(STEPS))
        project = Project(settings)
        run = Run(settings, project, Cluster(settings, project))
        if errors := [*project.errors(), *asyncio.run(_maintenance_errors(run))]:
            raise SettingsError(errors)
        _confirm(settings)
    except SettingsError as error:
        sys.stderr.write(f"{error}\nNo machine was changed. See docs/maintainers/test-on-real-machines.md.\n")
        return 2
    return asyncio.run(_run_steps(run))


async def _maintenance_errors(run: Run) -> list[str]:
    if run.settings.resume:
        return []
    errors = await asyncio.gather(*map(run.cluster.maintenance_error, NODES))
    return [f"{error}; check the address or reset the machine, or resume with REAL_FROM" for error in errors if error]


def _confirm(settings: Settings) -> None:
    machines = "".join(f"  {address}  {name}\n" for name, address in settings.addresses.items())
    _print(f"The suite installs Talos on these machines, reboots them and erases their system disks:\n{machines}")
    if settings.confirmed:
        return
    if not sys.stdin.isatty():
        raise SettingsError(["REAL_ERASE: not set, and there is no terminal to ask on; set REAL_ERASE=yes to confirm"])
    _print(f'Type "{_CONFIRMATION}" to continue:')
    if sys.stdin.readline().strip() != _CONFIRMATION:
        raise SettingsError(["Not confirmed."])


async def _run_steps(run: Run) -> int:
    settings, project, started = run.settings, run.project, time.monotonic()
    _print(f"{project.describe_plugins()}\nCommands and their output: {project.log}\n")
    if not settings.resume:
        await project.create()
    project.install_plugin()
    for name in settings.steps:
        if reason := skip_reason(name, settings):
            _print(f"skipped {name:<21} {'':>7}  {reason}")
        elif not await _run_step(run, name):
            _print(f"\nThe cluster stays as it is. To run this step again, add REAL_FROM={name}")
            return 1
    _print(f"\nPassed in {time.monotonic() - started:.0f} s.")
    later_steps = list(STEPS)[list(STEPS).index(settings.steps[-1]) + 1 :]
    if remaining := [name for name in later_steps if not skip_reason(name, settings)]:
        _print(f"To continue, replace REAL_UNTIL by REAL_FROM={remaining[0]}")
    return 0


async def _run_step(run: Run, name: str) -> bool:
    run.project.append_to_log(f"\n==> {name}\n")
    started = time.monotonic()
    try:
        result, details = "passed", await STEPS[name](run)
    except StepSkippedError as reason:
        result, details = "skipped", str(reason)
    except (*FAILURES, CliError) as error:
        result, details = "FAILED", str(error)
    _print(f"{result:<7} {name:<21} {time.monotonic() - started:5.0f} s  {details}")
    return result != "FAILED"


def _print(text: str) -> None:
    print(text, flush=True)  # noqa: T201


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("Interrupted. To resume, set REAL_FROM to the step after the last one that passed.")
