"""Run the platform checks against an API in memory."""

from collections.abc import Callable, Sequence
from contextlib import redirect_stdout
from io import StringIO
from pathlib import Path
from typing import Any

import httpx
import pytest

from talos_stacks.cli.commands.doctor import _print_results
from talos_stacks.engine.doctor.platform import check_platform
from talos_stacks.engine.doctor.results import CheckTarget
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.findings import Finding, Severity
from talos_stacks.topology import load
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import SECRETS, Site
from tests.network import mock_http

Handler = Callable[[httpx.Request], httpx.Response]


def diagnose(
    api: Handler, cluster: Any, state: Sequence[Any] = (), part: str = "cluster", **secrets: str
) -> list[Finding]:
    """Return the results for a stack. The only write that ``api`` may receive is the login to Keystone."""
    config = {**SECRETS, **secrets}
    stack = StackFile("small", Path("Pulumi.small.yaml"), {part: cluster, **dict.fromkeys(config, "encrypted")})

    def respond(request: httpx.Request) -> httpx.Response:
        assert request.method == "GET" or request.url.path.endswith("/auth/tokens")
        return api(request)

    with pytest.MonkeyPatch.context() as patch:
        mock_http(patch, respond)
        patch.setattr("talos_stacks.engine.doctor.platform.find_tool", lambda _: Path("pulumi"))
        patch.setattr("talos_stacks.engine.backend.secret_config", lambda _: config)
        patch.setattr("talos_stacks.engine.backend.resources", lambda _: state)
        return list(check_platform(CheckTarget(Path(), stack, load(cluster) if part == "cluster" else None)))


def problems(results: Sequence[Finding], severity: Severity = Severity.ERROR) -> list[str]:
    """Return the messages of one severity, without the fixed list of unchecked things. Each error must have a fix."""
    assert all(result.hint for result in results if result.severity == Severity.ERROR)
    return [result.message for result in results if result.severity == severity and result.check != "not checked"]


def printed(results: Sequence[Finding]) -> str:
    """Return the lines that `doctor` prints for these results."""
    with redirect_stdout(StringIO()) as output:
        _print_results(results)
    return output.getvalue()


def deployed_state(cluster: Any, folder: Path) -> list[Any]:
    """Return the state after a first update with the fake provider."""
    stack = Deployment(Site(cluster["platform"]["kind"], folder, cluster))
    stack.up(cluster)
    return list(stack.state.values())
