"""Query the stack's platform, read-only, for what the next update needs."""

import asyncio
import os
from collections.abc import Callable, Coroutine, Iterable, Iterator
from dataclasses import replace
from functools import partial
from importlib import import_module

from talos_stacks.core.errors import CliError
from talos_stacks.engine import backend
from talos_stacks.engine.doctor.results import CheckTarget, failure, notice
from talos_stacks.engine.labs import is_inside_lab
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.engine.workspace.foundations import read_foundation
from talos_stacks.findings import Finding, join_names
from talos_stacks.platforms.checks import Access
from talos_stacks.platforms.trust import check_platform_trust
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import PLATFORMS

_Check = Callable[[Access], Coroutine[None, None, list[Finding]]]
_MIN_SECRET_LENGTH = 6
"""Hiding a shorter value would garble ordinary words, and so reveal it."""


def check_platform(subject: CheckTarget) -> Iterator[Finding]:
    """Check the platform's API. It is contacted only if the stack has its credentials."""
    stack, topology = subject.stack, subject.topology
    kind = topology.platform.kind if topology else "scaleway"  # Only Scaleway has foundations.
    if stack is None or not PLATFORMS[kind].secrets:
        return
    try:
        access = _access(stack, PLATFORMS[kind].secrets)
        check = _platform_check(stack, topology)
    except CliError as error:
        yield notice(kind, f"not checked: {error}")
        return
    if subject.prepared:
        access = replace(access, cilium=subject.prepared.plan.cilium)
    if topology and (finding := next(check_platform_trust(topology, access.state, os.environ), None)):
        yield failure(kind, f"{stack.locate(finding).location}: {finding.message}", finding.hint)
        return
    for result in asyncio.run(check(access)):
        yield replace(result, message=_hide(result.message, access.secrets.values()))


def _platform_check(stack: StackFile, topology: Topology | None) -> _Check:
    """Import the ``check`` of the platform's module on demand, because httpx is slow to import."""
    if topology is None:
        from talos_stacks.platforms.scaleway.doctor import check_foundation

        foundation = read_foundation(stack)
        assert foundation is not None  # noqa: S101 - a stack file has a cluster or a foundation
        return partial(check_foundation, foundation)
    module = import_module(f"talos_stacks.platforms.{PLATFORMS[topology.platform.kind].module_name}.doctor")
    return partial(module.check, topology)


def _access(stack: StackFile, names: Iterable[str]) -> Access:
    """Read the platform's secrets and the state. Raises CliError with the reason if that is not possible."""
    if is_inside_lab(stack):
        raise CliError("the lab only simulates the platform")
    missing = [name for name in names if stack.is_missing(name)]
    if not missing:
        if find_tool(PULUMI) is None:
            raise CliError("pulumi is not installed yet, so the secrets cannot be decrypted")
        config = {**stack.config, **backend.secret_config(stack)}
        missing = [name for name in names if not config.get(name)]
    if missing:
        raise CliError(f"the stack has no {join_names(missing, conjunction='or')}")
    return Access(stack.name, {name: str(config[name]) for name in names}, backend.resources(stack))


def _hide(message: str, secrets: Iterable[str]) -> str:
    """Remove secrets that a server or proxy has echoed, and the part of a Proxmox VE token after its ID."""
    for secret in secrets:
        for value in (secret, secret.rpartition("=")[2]):
            if len(value) >= _MIN_SECRET_LENGTH:
                message = message.replace(value, "[secret]")
    return message
