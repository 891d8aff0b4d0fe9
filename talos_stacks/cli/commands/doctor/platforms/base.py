"""The input of the platform checks, and how their results are collected."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from talos_stacks.cli.commands.doctor.results import Diagnosis
from talos_stacks.core.console.hints import address_command
from talos_stacks.findings import did_you_mean, join_names, plural
from talos_stacks.machineconfig.cilium.settings import CiliumSettings
from talos_stacks.state import Resource, StateIndex
from talos_stacks.topology import Node

_MALFORMED = (LookupError, TypeError, ValueError, AttributeError)
"""The errors that a response of an unexpected shape causes."""
_MAX_NAMES = 5
_GIB = 2**30


@dataclass(frozen=True)
class Access:
    """A stack's name, its decrypted platform secrets by key, and the resources in its state."""

    stack: str
    secrets: Mapping[str, str] = field(repr=False)
    state: Sequence[Resource] = field(default=(), repr=False)
    cilium: CiliumSettings | None = None
    """The settings of the Cilium in the stack's manifests, which add rules to security groups."""

    def deployed(self, package: str, kind: str) -> dict[str, Mapping[str, Any]]:
        """Return the outputs of a provider's existing resources of one kind, by name."""
        return {name: item.outputs for name, item in StateIndex(self.state).of_package(package).existing(kind).items()}

    def secret_hint(self, key: str) -> str:
        """Return the command that corrects a secret."""
        return address_command(f"talos-stacks pulumi config set --secret {key} --stack {self.stack}")


@dataclass(frozen=True)
class PlatformProblem:
    """A problem and its fix. A notice does not block an update."""

    message: str
    hint: str = ""
    state: Literal["notice", "bad"] = "bad"


Checks = Mapping[str, tuple[AsyncIterator[PlatformProblem], str]]
"""By name, each check's problems and the message if it has none."""


async def run_checks(checks: Checks, api_error: type[Exception]) -> list[Diagnosis]:
    """Run checks concurrently. One that cannot query the API reports why, and does not affect the others."""

    async def run(name: str, problems: AsyncIterator[PlatformProblem], success: str) -> list[Diagnosis]:
        results = []
        try:
            async for problem in problems:
                results.append(Diagnosis(name, problem.state, problem.message, problem.hint))
        except api_error as error:
            results.append(Diagnosis(name, "notice", f"not checked: {error}"))
        except _MALFORMED as error:
            results.append(Diagnosis(name, "notice", f"not checked: unexpected response ({type(error).__name__})"))
        return list(dict.fromkeys(results)) or [Diagnosis(name, "good", success)]

    finished = await asyncio.gather(*(run(name, *check) for name, check in checks.items()))
    return [result for results in finished for result in results]


def cannot_connect(platform: str, reason: object, hint: str) -> list[Diagnosis]:
    """Return the only result for a platform that is unreachable or rejects the credentials."""
    return [Diagnosis(platform, "bad", f"{reason}; nothing else was checked", hint)]


def choose_from(name: str, known: Iterable[str]) -> str:
    """Return a hint that lists the valid values for a wrong one."""
    names = sorted(known)
    return f"available: {join_names(names, limit=12) or 'none'}{did_you_mean(name, names)}"


def names_of(nodes: Iterable[Node]) -> str:
    """Return the first few node names."""
    return join_names((node.name for node in nodes), limit=_MAX_NAMES)


def check_machine_size(what: str, nodes: Sequence[Node], cpus: int, memory: int) -> Iterable[PlatformProblem]:
    """Compare a flavor or Instance type with the minimum of Talos. ``memory`` is in bytes."""
    minimum = 2 if any(node.is_controlplane for node in nodes) else 1
    if cpus < minimum or memory < minimum * _GIB * 0.95:  # Some clouds sell 2000 MiB as 2 GiB.
        size = f"{plural(cpus, 'vCPU')} and {memory / _GIB:g} GiB"
        message = f"{what} has {size}, and Talos needs {plural(minimum, 'vCPU')} and {minimum} GiB"
        yield PlatformProblem(message, f"choose a larger one for {names_of(nodes)}", "notice")
