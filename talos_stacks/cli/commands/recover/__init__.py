"""`talos-stacks recover`: make a stack usable again after an interrupted update or the loss of its state."""

import argparse
from pathlib import Path

from talos_stacks.cli.commands.recover.cordons import uncordon
from talos_stacks.cli.deployed.backend import pulumi_executable
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, selected_stack_ref
from talos_stacks.cli.output.confirm import add_yes_option
from talos_stacks.core.environment import qualify
from talos_stacks.core.errors import CliError
from talos_stacks.engine import recovery
from talos_stacks.engine.passphrase import ask_for_passphrase
from talos_stacks.engine.stack import PulumiStack

_ABOUT = """Make a stack usable again after an interrupted update. This deletes any VM that the update created but did
not store in the state, and removes the update's lock. It stops if the update may still be running, and fails if
such a VM cannot be deleted.

The command also clears pending operations, and closes gateway ports that were left open. No resource is dropped from
the state. In CI, removing a lock always needs --force. At the end, it uncordons the healthy nodes that an
interrupted update or command left cordoned.

If a replacement has left outdated or duplicate entries, the command copies the state to .engine/states/ and then
repairs them. It also stores the stack's current credentials in the state, which plain Pulumi needs for a
refresh or a destroy.

If the state is corrupt or missing, the command lists the backups that Pulumi kept, and --restore restores one of
them.

If no backup is left, --talosconfig rebuilds the state: it reads the machine secrets from a control plane,
and imports the nodes and their VMs. This changes no node, and stops if one differs from your files.

On Proxmox VE, a guest that has a VM's ID but not its UUID is never changed. --forget-vm removes the VM
from the state, and --accept-vm records the new UUID. Both change only the state."""
_EPILOG = """examples:
  talos-stacks recover --stack homelab
  talos-stacks recover --stack homelab --restore yes
  talos-stacks recover --stack homelab --talosconfig talosconfig"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "recover", run, about=_ABOUT, epilog=_EPILOG, resumes=True)
    add_stack_option(parser, SINGLE_STACK)
    parser.add_argument(
        "--force", action="store_true", help="assume that a lock holder is dead if this host cannot check"
    )
    parser.add_argument(
        "--leave-orphans",
        action="store_true",
        help="continue if what the update was creating cannot be deleted, although it may then stay on the platform",
    )
    parser.add_argument(
        "--restore",
        default="",
        metavar="TIME",
        help="restore the backup with this timestamp; `yes` restores the newest if the state is unreadable",
    )
    parser.add_argument(
        "--talosconfig", type=Path, metavar="FILE", help="rebuild a lost state with these os:admin credentials"
    )
    vm = parser.add_mutually_exclusive_group()
    vm.add_argument("--forget-vm", metavar="NODE", help="remove a VM from the state, because another guest has its ID")
    vm.add_argument("--accept-vm", metavar="NODE", help="record the new UUID of a VM that is still the node's own")
    add_yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Recover the stack, and uncordon its nodes. An invalid stack file prevents only the latter."""
    stack, executable = selected_stack_ref(options), pulumi_executable()
    target = PulumiStack(executable, qualify(stack.name), stack.folder)
    if options.forget_vm is not None or options.accept_vm is not None:
        if options.restore or options.talosconfig:
            raise CliError("--forget-vm and --accept-vm need a complete state; first restore or rebuild it")
        from talos_stacks.cli.commands.recover.vms import accept_vm, forget_vm  # slow to import

        ask_for_passphrase(stack.name, stack.folder)
        if options.forget_vm is not None:
            return forget_vm(stack, target, options.forget_vm)
        return accept_vm(stack, target, options.accept_vm)
    if options.talosconfig is None:
        return recovery.run(
            target, options.force, options.restore, lambda: uncordon(target), may_leave_orphans=options.leave_orphans
        )
    if options.restore:
        raise CliError("--restore uses a backup, and --talosconfig rebuilds the state without one; pass only one")
    from talos_stacks.cli.commands.recover.rebuild import rebuild  # slow to import

    return rebuild(target, options)
