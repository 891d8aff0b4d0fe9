"""Stubs for the commands that update a stack: the run of the update, the keyboard, and the steps of a preview."""

import io
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.core import tokens
from talos_stacks.engine.launcher import Launch


@dataclass
class Updates:
    """The options of each update so far, and the results of the next ones."""

    options: list[Sequence[str]] = field(default_factory=list)
    results: list[UpdateResult] = field(default_factory=list)
    environments: list[Mapping[str, str]] = field(default_factory=list)
    commands: list[Sequence[str]] = field(default_factory=list)

    def run(self, launch: Launch, *_: object, **__: object) -> UpdateResult:
        position = launch.command.index("up")
        self.commands.append(launch.command[:position])
        self.options.append(launch.command[position + 1 :])
        self.environments.append(launch.environment)
        return self.results.pop(0) if self.results else UpdateResult(0)


class Keyboard(io.StringIO):
    """A terminal at which the user does something else, and then answers."""

    def __init__(self, answer: str, meanwhile: Callable[[], object] = lambda: None) -> None:
        super().__init__()
        self._answer, self._meanwhile = answer, meanwhile

    def isatty(self) -> bool:
        return True

    def readline(self, *_: object) -> str:  # type: ignore[override]
        self._meanwhile()
        return self._answer


def fake_updates(monkeypatch: pytest.MonkeyPatch) -> Updates:
    """Record updates instead of running them, outside CI and without a terminal."""
    updates = Updates()
    monkeypatch.setattr("talos_stacks.cli.commands.up.stack_update.run_update", updates.run)
    monkeypatch.setattr("sys.stdin", io.StringIO("y\n"))
    for name in ("CI", "PULUMI_CONFIG_PASSPHRASE_FILE"):
        monkeypatch.setenv(name, "")  # so that it is restored
        monkeypatch.delenv(name)
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "words")
    return updates


def step(
    op: str, type_token: str, name: str, resource_id: str = "", node: str = "", **values: object
) -> dict[str, Any]:
    """Return a step of a preview. ``node`` names the node whose VM or volume the resource is."""
    parent = f"{tokens.OPENSTACK_NODE}$" if node else ""
    urn = f"urn:pulumi:lab::talos-stacks::{parent}{type_token}::{name}"
    resource = {"urn": urn, "type": type_token, "id": resource_id, "inputs": values, "outputs": values}
    resource["parent"] = f"urn:pulumi:lab::talos-stacks::{tokens.OPENSTACK_NODE}::{node}"
    return {"op": op, "urn": urn, "newState" if op == "create" else "oldState": resource}


def during_preview(fake_pulumi: Path, command: str) -> None:
    """Make the fake Pulumi run a shell command in every preview."""
    script = fake_pulumi / "pulumi"
    script.write_text(script.read_text().replace('cat "$1"', f'[ "$1" = preview ] && {{ {command}; }}\ncat "$1"'))
