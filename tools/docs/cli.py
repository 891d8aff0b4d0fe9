"""The reference of the commands, from their parsers, and of the make targets."""

import argparse
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from talos_stacks.cli import main
from talos_stacks.pulumi_cli import plans, recover
from tools import ROOT
from tools.docs.formatting import link_to, sentence, table
from tools.docs.help_text import help_blocks, subcommands

PROJECT_MAKEFILES = (ROOT / "talos_stacks/cli/commands/new/project/Makefile", ROOT / "stacks.mk")
CHECKOUT_MAKEFILE = ROOT / "Makefile"
_INTRODUCTION = """# Commands

[`talos-stacks`](#talos-stacks) does everything; the [make targets](#make-targets) and two other programs are
[aliases](#aliases). Every command has `--help`. `--project DIR` selects the project; by
default, it is the nearest one from the current directory upward, or else the checkout that talos-stacks is installed
from."""
_CHANGING_COMMANDS = """Of the following commands, only these change a cluster: `up`, `etcd restore`, `reset`,
`replace`, `wipe`, `rotate-ca`, `rotate-token` and `destroy`, which ask for confirmation unless you pass `--yes`;
`etcd defragment`; `kubeadm finish --yes`; and what you run with `pulumi`."""
_ALIASES = """| Alias | Runs |
| --- | --- |
| `talos-stacks-lab up STACK` | `talos-stacks rehearse --stack STACK`. `--from-rev` defaults to `$TARGET`. |
| `talos-stacks-lab restore STACK FILE` | `talos-stacks rehearse --stack STACK --snapshot FILE` |
| `talos-stacks-lab status`, `talos-stacks-lab down` | `talos-stacks lab status --all`, `talos-stacks lab down --all` |
| `talos-stacks-lab shell STACK` | `talos-stacks lab shell --stack STACK`, and likewise the other commands |
| `talos-stacks-pulumi ARGUMENTS` | `talos-stacks pulumi ARGUMENTS` |"""
_PULUMI = """`talos-stacks pulumi` opens [Scaleway gateway ports](../how-to/scaleway.md#reach-the-nodes) for the
duration of an update. All arguments go to Pulumi, except for the following commands."""


def pulumi_parsers() -> dict[str, argparse.ArgumentParser]:
    """Return the parsers of the commands that ``talos-stacks-pulumi`` adds to Pulumi's."""
    return {"plan": plans.parser("plan"), "apply": plans.parser("apply"), "recover": recover.parser(None)}


def make_targets(*makefiles: Path) -> dict[str, str]:
    """Return the description of each target that ``make help`` lists."""
    text = "".join(path.read_text(encoding="utf-8") for path in makefiles)
    return dict(re.findall(r"^([a-z-]+):.*## (.*)", text, re.MULTILINE))


def blocks() -> Iterator[str]:
    """Yield the blocks of the page."""
    yield _INTRODUCTION
    yield from _program_blocks(main.parser(), _CHANGING_COMMANDS)
    yield "## Commands added to Pulumi"
    yield _PULUMI
    yield from _command_blocks(pulumi_parsers().values(), level=3)
    yield "## Aliases"
    yield _ALIASES
    yield "## Make targets"
    yield "A project has these targets:"
    yield _target_table(*PROJECT_MAKEFILES)
    yield "A checkout of talos-stacks has the same targets for stacks, and these for development:"
    yield _target_table(CHECKOUT_MAKEFILE)


def _target_table(*makefiles: Path) -> str:
    return table(
        ("Target", "Description"),
        ((f"`{name}`", _describe_target(text)) for name, text in make_targets(*makefiles).items()),
    )


def _describe_target(text: str) -> str:
    """Format the example that may follow a target's description as code."""
    description, separator, example = text.partition(": make ")
    return f"{sentence(description).removesuffix('.')}: `make {example}`" if separator else sentence(text)


def _program_blocks(parser: argparse.ArgumentParser, *notes: str) -> Iterator[str]:
    yield f"## {parser.prog}"
    yield from help_blocks(parser)
    yield from notes
    yield from _subcommand_blocks(parser, level=3)


def _command_blocks(parsers: Iterable[argparse.ArgumentParser], level: int) -> Iterator[str]:
    for parser in parsers:
        yield f"{'#' * level} {parser.prog}"
        yield from help_blocks(parser)
        yield from _subcommand_blocks(parser, level + 1)


def _subcommand_blocks(parser: argparse.ArgumentParser, level: int) -> Iterator[str]:
    if commands := subcommands(parser):
        rows = (
            (link_to(command.prog, f"`{name}`"), sentence(summary)) for name, (summary, command) in commands.items()
        )
        yield table(("Command", "Description"), rows)
        yield from _command_blocks((command for _, command in commands.values()), level)
