"""`talos-stacks rotate-token`: rotate the bootstrap token that new nodes join with."""

from talos_stacks.cli.decorators import SINGLE_STACK, command, stack_option, yes_option
lazy from talos_stacks.cli.commands.rotate_ca import rotate
lazy from talos_stacks.cli.options import Options
lazy from talos_stacks.state.resource import TOKEN

_ABOUT = """Revoke the bootstrap token of a running cluster, and give all nodes a new one. The command shows the plan
and asks for confirmation.

It increments `secrets.rotations.token` in the stack file and runs `up`. You can also edit the counter yourself.

The new token's Secret is created, all nodes receive the token, and the old Secret is deleted. Kubelets
restart, and so do the static pods of one control plane node at a time. Other pods keep running.
After a failure or an interruption, resume with `talos-stacks up`."""
_EPILOG = """examples:
  talos-stacks rotate-token --stack homelab
  talos-stacks rotate-token --stack homelab --yes"""


@command("rotate-token", help=_ABOUT, epilog=_EPILOG)
@stack_option(SINGLE_STACK)
@yes_option
def run(options: Options) -> int:
    return rotate(options, TOKEN)
