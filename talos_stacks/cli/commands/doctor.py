"""`talos-stacks doctor`: check tools, backend and connectivity before the first `up`."""

from collections.abc import Sequence

from talos_stacks.cli.decorators import command, output_option, stack_option
from talos_stacks.findings import Finding, Severity
lazy from talos_stacks.cli.options import Options, named_stack, resolve_project
lazy from talos_stacks.core.console.terminal import colorize, print_json, print_result
lazy from talos_stacks.engine.configs.rendered_configs import prepare
lazy from talos_stacks.engine.doctor.checks import run_checks
lazy from talos_stacks.engine.doctor.results import CheckTarget, notice, passed
lazy from talos_stacks.engine.passphrase import ask_for_passphrase
lazy from talos_stacks.engine.stack_file import read
lazy from talos_stacks.engine.stack_state import export_if_possible, with_program_topology
lazy from talos_stacks.project import stack_names

_ABOUT = """Check the tools, the state backend, the secrets and the connections that an update needs. Nothing is
changed. Use `check` to validate the stack file itself.

The checks cover Pulumi, its language host and provider plugins, the virtual environment, the state backend, secrets,
proxy variables, the Image Factory, the clock, and connectivity to bare-metal nodes.

On bare metal, it compares the config of each machine in maintenance mode with its disks and links, as `up` does
before it erases a disk. The dry run of that config has none of the stack's secrets. It logs in to each BMC, and checks
its certificate, the server's power state and identity, and its virtual CD drive.

On Proxmox VE, OpenStack and Scaleway, it logs in with the stack's secrets and checks privileges, storage,
networks, machine sizes and quota for the resources that the stack does not have yet.

In a deployed cluster, it calls each node, and opens a gateway's ports for that if needed. It reports the erased
disks that Longhorn no longer uses, and the work that an earlier run has left unfinished on a node.
It compares the settings of a running Cilium with the stack file.

Lines with ✗ block an update. Lines with ! are notices, which include what could not be checked."""
_EPILOG = """examples:
  talos-stacks doctor
  talos-stacks doctor --stack prod

exit codes:
  0  ready for an update
  1  the stack file is invalid; see stderr
  2  a check failed; the lines with ✗ include the fix"""
_STATES = {
    Severity.PASSED: ("good", "✓", "green"),
    Severity.WARNING: ("notice", "!", "yellow"),
    Severity.ERROR: ("bad", "✗", "red"),
}
"""The ``state`` in the JSON output, the mark and its color."""


@command("doctor", help=_ABOUT, epilog=_EPILOG)
@stack_option("PULUMI_STACK, or the project's only stack")
@output_option()
def run(options: Options) -> int:
    folder = resolve_project(options)
    names, name = stack_names(folder), named_stack(options)
    if not name and len(names) == 1:
        (name,) = names
    stack = with_program_topology(read(name, folder), export_if_possible) if name else None
    prepared = prepare(stack) if stack and stack.has_cluster else None
    subject = CheckTarget(folder, stack, prepared.plan.topology if prepared else None, prepared)
    if stack:
        ask_for_passphrase(stack.name, stack.folder)
    results = [_describe_selection(name, names), *run_checks(subject)]
    if options.output == "json":
        print_json([_to_json(result) for result in results])
    else:
        _print_results(results)
    return 2 if any(result.severity is Severity.ERROR for result in results) else 0


def _describe_selection(name: str | None, names: Sequence[str]) -> Finding:
    if name:
        return passed("stack file", f"Pulumi.{name}.yaml")
    hint = f"name one with --stack: {', '.join(names)}" if names else "create one with `talos-stacks new`"
    return notice("stack file", "none is selected, so no secret, machine or platform is checked", hint)


def _to_json(finding: Finding) -> dict[str, str]:
    state, _, _ = _STATES[finding.severity]
    return {"name": finding.check, "state": state, "message": finding.message, "hint": finding.hint}


def _print_results(results: Sequence[Finding]) -> None:
    width = max(len(result.check) for result in results)
    for result in results:
        _, mark, color = _STATES[result.severity]
        print_result(f"{colorize(mark, color)} {result.check.ljust(width)}  {result.message}", hanging=width + 4)
        for line in result.hint.splitlines():
            print_result(f"  {' ' * width}  {line}", hanging=0)
