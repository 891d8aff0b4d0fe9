"""`talos-stacks lab`: the arguments of the lab's commands. The simulator is imported only when one of them runs."""

import argparse
from collections.abc import Callable
from dataclasses import dataclass
from importlib import import_module

from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_command_group, add_stack_option

_ABOUT = """Control a lab: simulated Talos machines and platforms on this computer, with real Pulumi and etcd.
A lab has its own Pulumi state and secrets, and never changes anything real.

`talos-stacks rehearse` starts a lab and deploys the stack in it. Inside the lab, every command works on the
simulated cluster."""
_EPILOG = """examples:
  talos-stacks lab run -- talos-stacks status
  talos-stacks lab shell --stack prod
  talos-stacks lab down --all"""


def run(options: argparse.Namespace) -> int:
    """Run the function of the simulator that ``options.action`` names."""
    code: int = import_module("talos_stacks.simulator.commands").run_in_project(options)
    return code


def _add_words(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "words", nargs=argparse.REMAINDER, metavar="COMMAND", help="the command and its arguments, after --"
    )


def _add_guests(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("guests", nargs="+", metavar="OTHER", help="another stack of the project")


def _add_keep(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--keep", action="store_true", help="keep the lab's folder with the journal, logs and state")


def _add_machine(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("machine", metavar="MACHINE", help="the machine's name, address or UUID")


def _add_fault(parser: argparse.ArgumentParser) -> None:
    _add_machine(parser)
    parser.add_argument("fault", metavar="FAULT", help="the fault, such as never-back; see docs/reference/lab.md")
    parser.add_argument(
        "arguments", nargs="*", default=[], metavar="KEY=VALUE", help="numeric arguments, such as every=3 or seconds=30"
    )
    parser.add_argument("--clear", action="store_true", help="clear the fault")


def _add_power(parser: argparse.ArgumentParser) -> None:
    _add_machine(parser)
    parser.add_argument("state", choices=["on", "off", "cycle"], metavar="STATE", help="on, off or cycle")


def _add_host(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("host", metavar="HOST", help="the name of the Proxmox VE host")
    parser.add_argument(
        "state",
        choices=["down", "isolated", "up"],
        metavar="STATE",
        help="down (its VMs lose power), isolated (they keep running) or up",
    )


def _add_migrate(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("node", metavar="NODE", help="the name of the VM's node")
    parser.add_argument("host", metavar="HOST", help="the Proxmox VE host to put the VM on")


@dataclass(frozen=True)
class Action:
    """One subcommand. ``example`` holds its arguments."""

    name: str
    summary: str
    example: str = ""
    add_arguments: Callable[[argparse.ArgumentParser], None] = lambda _: None
    takes_all: bool = False
    exit_codes: str = ""

    def add(self, parsers: Parsers) -> None:
        """Register the subcommand."""
        epilog = f"examples:\n  talos-stacks lab {self.name} --stack prod {self.example}".rstrip()
        parser = add_command(
            parsers,
            self.name,
            run,
            summary=self.summary,
            about=f"{self.summary[0].upper()}{self.summary[1:]}.",
            epilog=f"{epilog}\n\nexit codes:\n{self.exit_codes}" if self.exit_codes else epilog,
        )
        parser.set_defaults(action=self.name, all=False)
        add_stack_option(parser, SINGLE_STACK)
        if self.takes_all:
            parser.add_argument("--all", action="store_true", help="select all labs of the project")
        self.add_arguments(parser)


ACTIONS = (
    Action("start", "start a stack's lab without deploying anything"),
    Action("add", "add the machines of other bare-metal stacks to a lab, to try --all", "east west", _add_guests),
    Action(
        "status",
        "show machines, active faults and invariant violations",
        takes_all=True,
        exit_codes="  0  success\n  1  error, a crashed lab or a violated invariant",
    ),
    Action("shell", "open a shell in a lab"),
    Action(
        "run",
        "run a command in a lab, and start the lab if necessary",
        "-- talos-stacks up",
        _add_words,
        exit_codes="  0  success\n  1  error; if the command ran, its own exit code",
    ),
    Action("fault", "inject a fault into a machine, or clear it", "worker-01 reboot-late seconds=300", _add_fault),
    Action("power", "power a machine on or off, or power-cycle it without a shutdown", "worker-01 off", _add_power),
    Action("host", "take a Proxmox VE host down, or bring it back", "pve2 down", _add_host),
    Action("migrate", "migrate a VM outside Pulumi, as Proxmox VE's HA does", "worker-01 pve2", _add_migrate),
    Action("join", "reinstall a kubeadm machine and rejoin it with kubeadm join", "worker-01", _add_machine),
    Action("down", "stop a lab, and delete its state and its other files", "", _add_keep, takes_all=True),
)


def add(parsers: Parsers) -> None:
    """Register the command and its subcommands."""
    add_command_group(parsers, "lab", ACTIONS, about=_ABOUT, epilog=_EPILOG)
