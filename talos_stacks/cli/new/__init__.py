"""`talos-stacks new`: a project with a first stack, or another stack in a project that is there."""

import argparse
import sys
from collections.abc import Iterator
from pathlib import Path

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.new.files import link_environment, stack_file, write_project
from talos_stacks.cli.new.questions import Answers, ask, cluster, questions, unanswered
from talos_stacks.cli.options import Parsers, command
from talos_stacks.cli.terminal import say, tell, warn
from talos_stacks.cli.write_files import write
from talos_stacks.machineconfig import Plan, PlanError, make_plan
from talos_stacks.project import DATA, is_project
from talos_stacks.pulumi_cli.stack_errors import called
from talos_stacks.topology.platforms import PLATFORMS

_SHOWN = 12
_ABOUT = """Makes a folder with all that pulumi needs to run a cluster, and its first stack file. It asks what only a
person knows, and refuses what cannot be right before it writes anything. In a project it adds another stack file.
"""
_EPILOG = """examples:
  talos-stacks new homelab
  talos-stacks new homelab --platform proxmox
  talos-stacks new . --platform bare-metal --set name=prod --set controlplanes=10.0.0.11,10.0.0.12,10.0.0.13
  talos-stacks new template --empty"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "new", run, summary="a project, or another stack", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("folder", type=Path, metavar="DIR", help="the project's folder")
    parser.add_argument(
        "--set",
        dest="answers",
        action="append",
        default=[],
        metavar="PLACE=VALUE",
        help="an answer, by its place in the stack file; repeatable, the others are asked for",
    )
    parser.add_argument("--platform", choices=tuple(PLATFORMS), help="where the machines are")
    parser.add_argument("--empty", action="store_true", help="no stack: a project to start others from")
    parser.add_argument("--force", action="store_true", help="replace a stack file that is there and differs")


def run(options: argparse.Namespace) -> int:
    """Ask, check, write, and say what comes next."""
    folder: Path = options.folder
    adds = is_project(folder)
    if not adds and folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise CliError(f"{folder} is neither empty nor a project: name a new folder")
    if options.empty:
        if adds:
            raise CliError(f"{folder} is a project already; nothing was written")
        write_project(folder)
        say(f"a project without a stack is in {folder}; others like it: pulumi new {folder.resolve()} --generate-only")
        return 0
    answers, plan = _answered(options, (folder if adds else DATA) / "patches")
    name = answers["name"]
    if not adds:
        write_project(folder)
    write(name, {f"Pulumi.{name}.yaml": stack_file(cluster(answers))}, folder, force=options.force)
    link_environment(folder)
    for warning in plan.warnings:
        warn(warning)
    say("\n".join(_next(folder, name, PLATFORMS[answers["platform.kind"]].secrets)))
    return 0


def _answered(options: argparse.Namespace, patches: Path) -> tuple[Answers, Plan]:
    """Ask until the stack is one that a preview takes; raises CliError where nobody can be asked."""
    answers = {"name": options.folder.resolve().name, **_given(options)}
    asks = sys.stdin.isatty()
    given = frozenset(answers) - {"name"} if asks else frozenset()
    while True:
        if asks:
            answers = ask(answers, given)
        elif left := list(unanswered(answers)):
            raise CliError("\n".join(["these answers are missing:", *left]))
        try:
            return answers, make_plan(cluster(answers), patches=patches)
        except PlanError as error:
            more = len(error.lines) - _SHOWN
            lines = [*error.lines[:_SHOWN], *([f"and {more} more"] if more > 0 else [])]
            if not asks:
                raise CliError("\n".join(["this cannot be right, and nothing was written:", *lines])) from None
            tell("\n".join(["", "This cannot be right:", *(f"  {line}" for line in lines), ""]))
            given = frozenset()


def _given(options: argparse.Namespace) -> dict[str, str]:
    """Return the answers on the command line; raises CliError for one that answers nothing, or is there twice."""
    known = {question.place for kind in PLATFORMS for question in questions({"platform.kind": kind})}
    said = [*options.answers, *([f"platform.kind={options.platform}"] if options.platform else [])]
    found: dict[str, str] = {}
    for text in said:
        place, separator, value = text.partition("=")
        if not separator or place not in known:
            raise CliError(f"{text}: an answer is PLACE=VALUE; the places are {', '.join(sorted(known))}")
        if found.get(place, value) != value:
            raise CliError(f"{place} is {found[place]} and {value}: say it once")
        found[place] = value
    return found


def _next(folder: Path, name: str, secrets: tuple[str, ...]) -> Iterator[str]:
    pulumi = called()
    yield f"wrote {folder / f'Pulumi.{name}.yaml'}; next, in that folder:"
    yield f"  {f'make rehearse STACK={name}':50} the whole cluster on simulated machines"
    yield f"  {f'{pulumi} login':50} where its state is kept, such as s3://BUCKET"
    yield f"  {f'{pulumi} stack init {name}':50} asks for a passphrase, which opens the state"
    for secret in secrets:
        yield f"  {pulumi} config set --secret {secret} --stack {name}"
    yield f"  {f'talos-stacks doctor --stack {name}':50} what is missing on this machine"
    yield f"  {f'make up STACK={name}':50} shows what it will do, and asks"
