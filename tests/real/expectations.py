"""Checks that fail a step."""

import asyncio
import time
from collections.abc import Awaitable, Callable

from talos_stacks.clients import kubernetes as kubeapi
from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.clients.talos import TalosError


class StepError(Exception):
    """The program or the cluster did not do what a step expects."""


class StepSkippedError(Exception):
    """The machines cannot run a step."""


FAILURES = (StepError, TalosError, kubeapi.KubernetesError, ProxmoxError)
_POLL_INTERVAL = 0.5


def expect(condition: object, message: str) -> None:
    if not condition:
        raise StepError(message)


def expect_equal(actual: object, expected: object, what: str) -> None:
    expect(actual == expected, f"{what}: expected {expected}, got {actual}")


def expect_failure(result, *texts: str) -> None:
    expect(result.code, f"the command succeeded:\n{result.output}")
    for text in texts:
        expect(text in result.output, f'the output does not contain "{text}":\n{result.output}')


async def eventually(check: Callable[[], Awaitable[object]], timeout: float) -> None:
    """Repeat a check until it passes. Raises its last failure after ``timeout`` seconds."""
    deadline = time.monotonic() + timeout
    while True:
        try:
            await check()
        except FAILURES:
            if time.monotonic() > deadline:
                raise
            await asyncio.sleep(_POLL_INTERVAL)
        else:
            return
