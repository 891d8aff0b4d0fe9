"""Describe how an update ended: what it finished, what it did not, and what to do next."""

import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from talos_stacks.cli.deployed.update import UpdateResult
from talos_stacks.cli.output.html_report import format_seconds
from talos_stacks.cli.output.terminal import colorize
from talos_stacks.findings import join_names
from talos_stacks.pulumi_cli.entrypoint import INTERRUPTED

_HOOK = re.compile(r'^(?:before|after) hook "[^"]*" failed: ', re.M)


def lines(stack: str, result: UpdateResult, seconds: float, log: Path, command: str) -> Iterator[str]:
    """Yield the summary. ``command`` resumes the update."""
    outcome = {0: "succeeded", INTERRUPTED: "was interrupted"}.get(result.code, "failed")
    yield ""
    yield colorize(f"The update of {stack} {outcome} after {format_seconds(seconds)}.", "bold")
    yield from _grouped("finished", ((step, row.name) for row in result.rows for step in row.done))
    if result.code:
        yield from _grouped("not finished", ((row.unfinished or row.current, row.name) for row in result.rows))
    yield f"  {'log':14}{log}"
    if result.code == INTERRUPTED:
        yield f"To resume, run: {command}"
    elif result.code:
        yield f"{colorize('error:', 'red')} {_HOOK.sub('', result.cause)}"
        yield f"Remove the cause, then resume with: {command}"


def _grouped(title: str, steps: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield one line for each set of nodes, with the steps that exactly these nodes have."""
    names: dict[str, list[str]] = {}
    for step, name in steps:
        if step:
            names.setdefault(step, []).append(name)
    shared: dict[frozenset[str], list[str]] = {}
    for step, nodes in names.items():
        shared.setdefault(frozenset(nodes), []).append(step)
    for index, (group, texts) in enumerate(shared.items()):
        yield f"  {'' if index else title:14}{join_names(sorted(group), limit=6, conjunction='')}: {', '.join(texts)}"
