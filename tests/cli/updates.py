"""Fakes for the commands that update a stack."""

import io
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

import pytest

from talos_stacks.cli.deployed.update import UpdateResult


@dataclass
class Updates:
    """The options of each update so far, and the results of the next ones."""

    options: list[Sequence[str]] = field(default_factory=list)
    results: list[UpdateResult] = field(default_factory=list)

    def run(self, _: object, options: Sequence[str], *__: object, **___: object) -> UpdateResult:
        self.options.append(options)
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
    for name in ("CI", "PULUMI_CONFIG_PASSPHRASE_FILE", "no_grpc_proxy"):
        monkeypatch.setenv(name, "")  # so that it is restored
        monkeypatch.delenv(name)
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "words")
    return updates
