"""`talos-stacks kubeadm finish`: what is left of kubeadm when all machines are Talos's, and how it goes."""

import argparse
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from talos_stacks.cli import state
from talos_stacks.cli.cluster_context import Living, answered, taken, topology_of
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.kubeadm.cleanup import Seen, end, look
from talos_stacks.cli.kubeadm.key_copies import copies
from talos_stacks.cli.options import Parsers, command, one, output_option, stack_option
from talos_stacks.cli.preview.engine import ask
from talos_stacks.cli.rotate_ca import rotate
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.terminal import output_aside, paint, say, say_json, tell
from talos_stacks.lifecycle.rotation import spec as rotated_secrets
from talos_stacks.migration.kubeadm.leftovers import ADMINISTRATORS
from talos_stacks.migration.secrets_source import STORED, TOKEN

_FOUND = 2
_ABOUT = """Says what is left to do when the machines of a kubeadm cluster have become Talos's, in its order, each
with what ends it. The cluster is only asked.

With --yes machines get a bootstrap token of Talos's to join with, in one run of the engine, which begins only when it
has nothing else to do: kubelets restart, and pods run on. Then it deletes what kubeadm has left in Kubernetes and
nobody uses any more, and has all Secrets encrypted where encryption at rest was turned on. What others use stays, and
so does what somebody may still come in with. The same command again goes on where it was stopped, but for the run of
the engine: an `up` ends that first. The stack file gets another number in secrets.rotations.token: commit it.

Copies of kubeadm's keys are looked for in the checkout and below each DIR, and named by their paths alone."""
_EPILOG = """examples:
  talos-stacks kubeadm finish --stack prod
  talos-stacks kubeadm finish ~/kubeadm-pki --stack prod
  talos-stacks kubeadm finish --stack prod --yes

exit codes:
  0  nothing is left but what may stay
  1  an error: nothing was changed, or stderr says what was
  2  something is left to do"""


@dataclass(frozen=True)
class Left:
    """Something that is left, and what ends it. ``may_stay``: the cluster is well with it."""

    what: str
    cure: str
    may_stay: bool = False


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "finish", run, summary="say and end what is left", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("folders", metavar="DIR", type=Path, nargs="*", help="where copies of kubeadm's files may be")
    stack_option(parser, "PULUMI_STACK, else lab")
    parser.add_argument("--yes", action="store_true", help="replace the token, delete what nobody uses any more")
    output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Look; with --yes end what can be ended, and look again."""
    found, seen = _look(options)
    if options.yes:
        if seen.stops:
            raise CliError("\n".join(["the move is not over, so nothing was deleted", *seen.stops]))
        if seen.leftovers.needs_token and not found.topology.kubeadm:
            _replace_token(options, found.stack)
            found, seen = _look(options)
        for line in answered(lambda: end(found, seen)):
            tell(line)
        seen = answered(lambda: look(found))
    left = [*_left(found, seen), *_outside(found, seen, options.folders)]
    _show(options, found.stack.name, left)
    return _FOUND if any(not each.may_stay for each in left) else 0


def _look(options: argparse.Namespace) -> tuple[Living, Seen]:
    stack = one(options)
    topology, known = topology_of(stack), state.read(stack)
    found = Living(stack, topology, taken(topology.nodes, known), known)
    return found, answered(lambda: look(found))


def _replace_token(options: argparse.Namespace, stack: StackFile) -> None:
    """Rotate it in a run that does nothing else: nobody has looked at a preview of other changes."""
    digest = ask(stack)
    if digest.steps or digest.errors:
        raise CliError(
            f"nothing was done: {stack.path.name} has changes that wait for an `up`, and the bootstrap token is"
            f" replaced in a run of its own: `make up STACK={stack.name}`, then this again"
        )
    with output_aside():
        rotate(options, rotated_secrets.TOKEN)


def _left(found: Living, seen: Seen) -> Iterator[Left]:
    """What is left in the stack file and in the cluster."""
    stack, topology = found.stack, found.topology
    yield from (Left(each, "go on with the move: docs/kubeadm.md") for each in seen.stops)
    if topology.kubeadm and not seen.stops:
        what = f"{stack.path.name} has `kubeadm` and `replaces`"
        yield Left(what, f"take them out, then `make up STACK={stack.name}`: it touches no machine")
    finish = f"`talos-stacks kubeadm finish --stack {stack.name} --yes`"
    if seen.leftovers.needs_token:
        what = "new machines join with a bootstrap token of kubeadm's"
        if not seen.leftovers.has_token:
            what = "no new machine can join: the bootstrap token in their configurations is not in Kubernetes"
        yield Left(what, f"{finish} gives all machines another one")
    if removable := list(seen.leftovers.removable):
        yield Left(f"only kubeadm needs {', '.join(map(str, removable))}", f"{finish} deletes what is named here")
    if seen.is_plain:
        yield Left("Secrets that were there before encryption at rest are not encrypted", f"{finish} writes them anew")
    if seen.key is None:
        what = "some control planes encrypt Secrets, and others do not"
        yield Left(what, f"`make up STACK={stack.name}` goes on; do not take the key away again")
    elif not seen.key:
        cure = "docs/kubeadm.md, Encryption at rest, says how to turn it on"
        yield Left("Secrets are not encrypted at rest", cure, may_stay=True)


def _outside(found: Living, seen: Seen, folders: Sequence[Path]) -> Iterator[Left]:
    """Who can still come in from outside."""
    assert found.known  # noqa: S101 - the state is read
    stack, imported = found.stack, found.stack.folder / (found.topology.secrets.import_from or "")
    if imported.is_file():
        yield Left(f"{imported} has the machine secrets in clear", "delete it: the state has them")
    for name in sorted({STORED, TOKEN} & found.known.config.keys()):
        yield Left(
            f"{name} is a secret of the stack", f"`pulumi config rm {name} --stack {stack.name}`: the state has it"
        )
    for path, what in copies([stack.folder, imported, *folders], found.known.bundle):
        yield Left(f"{path} is {what}", "delete it, or keep it where secrets are kept")
    if seen.leftovers.admits_old:
        cure = f"`talos-stacks rotate-ca kubernetes --stack {stack.name}` ends them all"
        if seen.leftovers.opens_admin_conf:
            cure += f"; `kubectl delete clusterrolebinding {ADMINISTRATORS}` ends admin.conf alone"
        what = "copies of admin.conf and whatever else kubeadm has signed open the cluster until they end"
        yield Left(what, cure, may_stay=True)


def _show(options: argparse.Namespace, stack: str, left: Sequence[Left]) -> None:
    if options.output == "json":
        say_json([_plain(each) for each in left])
        return
    for number, each in enumerate(left, 1):
        say(f"{number}. {each.what}{paint(' (may stay)', 'dim') if each.may_stay else ''}; {each.cure}")
    if all(each.may_stay for each in left):
        say(f"{paint('nothing else is left of kubeadm', 'green')}: `make preview STACK={stack}` has no change to show")


def _plain(left: Left) -> dict[str, Any]:
    found = asdict(left)
    return {"what": found["what"], "cure": found["cure"], "mayStay": found["may_stay"]}
