"""`talos-stacks lab`: the arguments of the lab's commands. The simulator is imported only when one of them runs."""

from functools import partial
from importlib import import_module

import click

from talos_stacks.cli.usage import Group
lazy from talos_stacks.cli.decorators import SINGLE_STACK, Decorator, combine, command, stack_option
lazy from talos_stacks.cli.options import Options

_ABOUT = """Control a lab: simulated Talos machines and platforms on this computer, with real Pulumi and etcd.
A lab has its own Pulumi state and secrets, and never changes anything real.

`talos-stacks rehearse` starts a lab and deploys the stack in it. Inside the lab, every command works on the
simulated cluster."""
_EPILOG = """examples:
  talos-stacks lab run -- talos-stacks status
  talos-stacks lab shell --stack prod
  talos-stacks lab down --all"""
_SYNONYMS = {"up": "rehearse", "restore": "rehearse --snapshot FILE", "stop": "lab down"}


def run_action(name: str, options: Options, **arguments: object) -> int:
    code: int = import_module("talos_stacks.simulator.commands").run_in_project(name, options, arguments)
    return code


def _add(name: str, summary: str, example: str = "", *parameters: Decorator, exit_codes: str = "") -> None:
    """Add a subcommand. ``example`` holds its arguments."""
    epilog = f"examples:\n  talos-stacks lab {name} --stack prod {example}".rstrip()
    define = command(
        name,
        short_help=summary,
        help=f"{summary[0].upper()}{summary[1:]}.",
        epilog=f"{epilog}\n\nexit codes:\n{exit_codes}" if exit_codes else epilog,
        context_settings={"allow_interspersed_args": name != "run"},  # The options of its command are not ours.
    )
    group.add_command(define(combine(stack_option(SINGLE_STACK), *parameters)(partial(run_action, name))))


group = Group("lab", help=_ABOUT, epilog=_EPILOG, synonyms=_SYNONYMS)
_all = click.option("--all", is_flag=True, help="select all labs of the project")
_machine = click.argument("machine", help="the machine's name, address or UUID")

_add("start", "start a stack's lab without deploying anything")
_add(
    "add",
    "add the machines of other bare-metal stacks to a lab, to try --all",
    "east west",
    click.argument("guests", nargs=-1, required=True, metavar="OTHER...", help="another stack of the project"),
)
_add(
    "status",
    "show machines, active faults and invariant violations",
    "",
    _all,
    exit_codes="  0  success\n  1  error, a crashed lab or a violated invariant",
)
_add("shell", "open a shell in a lab")
_add(
    "run",
    "run a command in a lab, and start the lab if necessary",
    "-- talos-stacks up",
    click.argument("command", nargs=-1, metavar="[COMMAND]...", help="the command and its arguments, after --"),
    exit_codes="  0  success\n  1  error; if the command ran, its own exit code",
)
_add(
    "fault",
    "inject a fault into a machine, or clear it",
    "worker-01 reboot-late seconds=300",
    _machine,
    click.argument("fault", help="the fault, such as never-back; see docs/how-to/rehearse.md"),
    click.argument(
        "values", nargs=-1, metavar="[KEY=VALUE]...", help="numeric arguments, such as every=3 or seconds=30"
    ),
    click.option("--clear", is_flag=True, help="clear the fault"),
)
_add(
    "power",
    "power a machine on or off, or power-cycle it without a shutdown",
    "worker-01 off",
    _machine,
    click.argument("state", type=click.Choice(["on", "off", "cycle"]), metavar="STATE", help="on, off or cycle"),
)
_add(
    "host",
    "take a Proxmox VE host down, or bring it back",
    "pve2 down",
    click.argument("host", help="the name of the Proxmox VE host"),
    click.argument(
        "state",
        type=click.Choice(["down", "isolated", "up"]),
        metavar="STATE",
        help="down (its VMs lose power), isolated (they keep running) or up",
    ),
)
_add(
    "migrate",
    "migrate a VM outside Pulumi, as Proxmox VE's HA does",
    "worker-01 pve2",
    click.argument("node", help="the name of the VM's node"),
    click.argument("host", help="the Proxmox VE host to put the VM on"),
)
_add("join", "reinstall a kubeadm machine and rejoin it with kubeadm join", "worker-01", _machine)
_add(
    "down",
    "stop a lab, and delete its state and its other files",
    "",
    _all,
    click.option("--keep", is_flag=True, help="keep the lab's folder with the journal, logs and state"),
)
