"""``python -m tests.real``: validate the settings, ask, and run the steps until one fails."""

import asyncio
import os
import sys
import time
from collections.abc import Mapping

from talos_stacks.core.errors import CliError
from tests.real.cluster import Cluster
from tests.real.expectations import FAILURES, StepError, StepSkippedError
from tests.real.project import Project
from tests.real.proxmox import steps as proxmox
from tests.real.proxmox.preflight import describe_changes, host_errors
from tests.real.proxmox.variables import is_for_proxmox
from tests.real.run import Run, Step
from tests.real.settings import NODES, Settings, SettingsError, read_settings
from tests.real.steps import STEPS, skip_reason

_CONFIRMATION = "erase"


def main() -> int:
    steps = proxmox.STEPS if is_for_proxmox(os.environ) else STEPS
    try:
        settings = read_settings(os.environ, tuple(steps))
        project = Project(settings)
        run = Run(settings, project, Cluster(settings, project))
        machine_errors = host_errors(settings) if settings.is_on_proxmox else _maintenance_errors(run)
        if errors := [*asyncio.run(machine_errors), *project.errors()]:
            raise SettingsError(errors)
        _confirm(settings)
    except SettingsError as error:
        sys.stderr.write(f"{error}\nNo machine was changed. See tests/real/README.md.\n")
        return 2
    return asyncio.run(_run_steps(run, steps))


async def _maintenance_errors(run: Run) -> list[str]:
    if run.settings.resume:
        return []
    errors = await asyncio.gather(*map(run.cluster.maintenance_error, NODES))
    return [f"{error}; check the address or reset the machine, or resume with REAL_FROM" for error in errors if error]


def _describe_erasure(settings: Settings) -> str:
    machines = "".join(f"  {address}  {name}\n" for name, address in settings.addresses.items())
    return f"The suite installs Talos on these machines, reboots them and erases their system disks:\n{machines}"


def _confirm(settings: Settings) -> None:
    _print(describe_changes(settings) if settings.is_on_proxmox else _describe_erasure(settings))
    if settings.confirmed:
        return
    if not sys.stdin.isatty():
        raise SettingsError(["REAL_ERASE: not set, and there is no terminal to ask on; set REAL_ERASE=yes to confirm"])
    _print(f'Type "{_CONFIRMATION}" to continue:')
    if sys.stdin.readline().strip() != _CONFIRMATION:
        raise SettingsError(["Not confirmed."])


async def _prepare(run: Run) -> None:
    settings, project = run.settings, run.project
    if not settings.resume:
        await project.create()
    project.install_plugins()
    if settings.is_on_proxmox:
        await project.store_proxmox_token()
        if settings.resume:  # A killed update leaves a lock, and maybe a VM that the state lacks.
            await project.talos_stacks("recover", "--yes")


async def _run_steps(run: Run, steps: Mapping[str, Step]) -> int:
    settings, project, started = run.settings, run.project, time.monotonic()
    _print(f"{project.describe_plugins()}\nCommands and their output: {project.log}\n")
    try:
        await _prepare(run)
    except StepError as error:
        sys.stderr.write(f"{error}\nNo step has run.\n")
        return 2
    for name in settings.steps:
        if reason := skip_reason(name, settings):
            _print(f"skipped {name:<21} {'':>7}  {reason}")
        elif not await _run_step(run, name, steps[name]):
            _print(_describe_resumption(name))
            return 1
    _print(f"\nPassed in {time.monotonic() - started:.0f} s.")
    later_steps = list(steps)[list(steps).index(settings.steps[-1]) + 1 :]
    if remaining := [name for name in later_steps if not skip_reason(name, settings)]:
        _print(f"To continue, replace REAL_UNTIL by REAL_FROM={remaining[0]}")
    return 0


async def _run_step(run: Run, name: str, step: Step) -> bool:
    run.project.append_to_log(f"\n==> {name}\n")
    started = time.monotonic()
    try:
        result, details = "passed", await step(run)
    except StepSkippedError as reason:
        result, details = "skipped", str(reason)
    except (*FAILURES, CliError) as error:
        result, details = "FAILED", str(error)
    except asyncio.CancelledError:
        _print(_describe_resumption(name))
        raise
    _print(f"{result:<7} {name:<21} {time.monotonic() - started:5.0f} s  {details}")
    return result != "FAILED"


def _describe_resumption(step: str) -> str:
    return (
        f"\nThe cluster stays as it is. To run this step again, add REAL_FROM={step}"
        "\nTo remove the cluster instead, add REAL_FROM=destroy"
    )


def _print(text: str) -> None:
    print(text, flush=True)  # noqa: T201


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("Interrupted.")
