"""Run the updates of a rehearsal in its lab."""

from talos_stacks.cli.deployed.update import PULUMI_WRAPPER, UpdateResult, run_update
from talos_stacks.simulator.lab.exec import wrap_command
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile


def deploy(run: Run, stack: StackFile, subject: str, *, is_base: bool, verbose: bool) -> UpdateResult:
    """Deploy a stack's foundation and then the stack, and stop at the first failure.

    ``subject`` names the version of the stack in titles. Pulumi's output is appended to the lab's engine log.
    """
    warnings: tuple[str, ...] = ()
    for layer in stack.deploy_order:
        pulumi = wrap_command(run, PULUMI_WRAPPER if layer.uses_port_forwards else ("pulumi",))
        title, options = f"==> updating {layer.name}: {subject}", ["--stack", layer.name]
        result = run_update(pulumi, options, title, run.engine_log, run.environment(), verbose=verbose, brief=is_base)
        warnings += result.warnings
        if result.code:
            return UpdateResult(result.code, result.cause, warnings)
    return UpdateResult(0, warnings=warnings)
