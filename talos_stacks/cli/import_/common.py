"""What all ways in have in common: what a person says of machines, what is written, and what is said of it."""

import argparse
from collections.abc import Iterator, Sequence
from functools import partial
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

from talos_stacks.cli import backend
from talos_stacks.cli.compare import against
from talos_stacks.cli.difference import NodeDifference
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.kubeadm.transcribe import plain, stack_name
from talos_stacks.cli.options import output_option, project
from talos_stacks.cli.rendered_configs import Prepared
from talos_stacks.cli.stackfile import StackFile, read
from talos_stacks.cli.terminal import paint, say, say_json, tell
from talos_stacks.cli.write_files import write
from talos_stacks.findings import written
from talos_stacks.machineconfig.diff import compare
from talos_stacks.machineconfig.placeholder import machine_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.secrets_source import STORED
from talos_stacks.migration.talos import DISKS, Adopted, Machine, Said, adopt, meant
from talos_stacks.pulumi_cli.stack_errors import called

_FOUND = 2
EXIT_CODES = """exit codes:
  0  the stack makes the configurations that the machines have
  1  an error, which stderr explains
  2  something is different, or has to be filled in"""


def options_of(parser: argparse.ArgumentParser, *, with_machines: bool = True) -> None:
    """Add what every way in takes; ``with_machines``: what only a person may know of them."""
    parser.add_argument("--name", type=stack_name, required=True, metavar="NAME", help="the name of the stack")
    if with_machines:
        for option, machine_type in (("--control-plane", "controlplane"), ("--worker", "worker")):
            parser.add_argument(
                option,
                type=partial(_said, machine_type),
                dest="said",
                action="append",
                default=[],
                metavar="NAME=ADDRESS",
                help="a machine whose configuration does not say that; repeatable",
            )
    parser.add_argument("--out", type=Path, metavar="DIR", help="the checkout to write to (default: write nothing)")
    parser.add_argument("--force", action="store_true", help="replace files that are there and differ")
    output_option(parser)


def take_over(options: argparse.Namespace, machines: Sequence[Machine]) -> int:
    """Make the stack of some machines, write it, and say in what it differs from them."""
    found = adopt(machines, options.name, project(options) / "patches")
    left = [each for each in _differences(options.name, found, machines) if each.differs]
    if options.out is not None:
        # A stack file without its secrets would begin another cluster.
        if backend.ask(options.out, "whoami").returncode:
            raise CliError(f"nothing was written: log in to the backend of the state first, with `{called()} login`")
        write(options.name, found.files, options.out, force=options.force)
        _keep(read(options.name, options.out), found)
    if options.output == "json":
        say_json(_plain(options.name, found, left))
    else:
        for line in _lines(found, left):
            say(line)
    if options.out is not None:
        tell(f"wrote {len(found.files)} files to {options.out}; next: `talos-stacks check --stack {options.name}`")
    return _FOUND if left or found.blanks else 0


def address(*texts: object) -> IPv4Address | None:
    """Return the first IPv4 address among texts, each of which may be a list with commas."""
    for each in ",".join(str(text or "") for text in texts).split(","):
        try:
            return IPv4Address(each.strip())
        except ValueError:
            continue
    return None


def _said(machine_type: str, text: str) -> Said:
    name, _, address = text.partition("=")
    try:
        return Said(name, machine_type, IPv4Address(address) if address else None)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} has no address: write it as cp-01=10.0.0.11") from None


def _differences(stack: str, found: Adopted, machines: Sequence[Machine]) -> Iterator[NodeDifference]:
    """Yield for each machine what the stack would change."""
    known = (*found.secrets.values(), *(value for value, _ in machine_secrets(found.bundle)))
    file = StackFile(stack, Path(f"Pulumi.{stack}.yaml"), {})
    prepared = Prepared(file, found.plan, found.bundle, found.secrets, known)
    for machine in machines:
        node = found.plan.topology.node(machine.name)
        sides = against(prepared, node, machine.configuration.text)
        contract = found.plan.topology.versions.contract
        changes = compare(*(meant(side.shown, machine, contract) for side in sides))
        disk = written((*found.plan.topology.place_of(node), "installDisk"))
        blank = DISKS if disk in found.blanks else ()
        yield NodeDifference(stack, machine.name, tuple(each for each in changes if each.path[:3] not in blank))


def _keep(stack: StackFile, found: Adopted) -> None:
    """Make secrets of the stack: what machines share, and what patches ask for."""
    backend.create(stack)
    for name, value in {STORED: write_secrets_yaml(found.bundle), **found.secrets}.items():
        backend.set_secret(stack, name, value)
    tell(f"{1 + len(found.secrets)} secrets are encrypted in {stack.path.name}: keep it under version control")


def _lines(found: Adopted, left: Sequence[NodeDifference]) -> Iterator[str]:
    if found.waived:
        yield f"{paint('waived, as the cluster runs like this', 'yellow')}: {len(found.waived)}"
        yield from (f"  {each}" for each in found.waived)
    for what in dict.fromkeys(each.what for each in found.blanks.values()):
        places = (place for place, each in found.blanks.items() if each.what == what)
        yield f"{paint('to be filled in', 'yellow')}: {', '.join(places)}"
        yield f"  {what}"
    for each in left:
        yield from each.lines()
    if not left:
        yield paint("the stack makes the configurations that the machines have", "green")


def _plain(stack: str, found: Adopted, left: Sequence[NodeDifference]) -> dict[str, Any]:
    return {
        "stack": stack,
        "files": dict(found.files),
        "secrets": [STORED, *found.secrets],
        "waived": [plain(each) for each in found.waived],
        "blanks": list(found.blanks),
        "differences": [each.plain() for each in left],
    }
