"""A Pulumi CLI below the minimum version is rejected before anything is planned."""

import re
from importlib.metadata import version

import grpc
import pulumi
import pytest
from pulumi.runtime.proto import engine_pb2
from talos_stacks.components.runtime.sdk import REQUIRED_VERSION, require_pulumi_version

from talos_stacks.engine.tools import PULUMI, format_version
from talos_stacks.machinery.yaml.load import load
from tests.checkout import ROOT


class Engine:
    """A fake engine that fails the version check with ``error``, if there is one."""

    def __init__(self, error: grpc.RpcError | None = None) -> None:
        self.error = error
        self.requested_range = ""

    def RequirePulumiVersion(self, request: engine_pb2.RequirePulumiVersionRequest) -> None:  # noqa: N802
        self.requested_range = request.pulumi_version_range
        if self.error:
            raise self.error


class FakeRpcError(grpc.RpcError):
    def __init__(self, code: grpc.StatusCode, details: str) -> None:
        self._code, self._details = code, details

    def code(self) -> grpc.StatusCode:
        return self._code

    def details(self) -> str:
        return self._details


def check_version(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("pulumi.runtime.settings.get_engine", lambda: engine)
    require_pulumi_version()


def test_supported_pulumi_version_is_accepted(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = Engine()
    check_version(engine, monkeypatch)
    assert engine.requested_range == REQUIRED_VERSION


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (
            FakeRpcError(grpc.StatusCode.UNKNOWN, "Pulumi CLI version 3.237.0 does not satisfy the version range"),
            "3.237.0",
        ),
        (FakeRpcError(grpc.StatusCode.UNIMPLEMENTED, ""), "does not support the `RequirePulumiVersion` RPC"),
    ],
    ids=["too old", "without the version check"],
)
def test_old_pulumi_version_is_rejected_with_hint(
    error: grpc.RpcError, reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(pulumi.RunError) as caught:
        check_version(Engine(error), monkeypatch)
    assert reason in str(caught.value)
    assert "uses state migrations" in str(caught.value)
    assert str(caught.value).endswith("; upgrade pulumi, or run the command `talos-stacks up` instead")


def test_minimum_version_is_the_same_everywhere() -> None:
    minimum = format_version(PULUMI.oldest)
    assert f">={minimum}" == REQUIRED_VERSION
    for project in ("Pulumi.yaml", "talos_stacks/project/template/Pulumi.yaml"):
        assert load((ROOT / project).read_text())[0]["requiredPulumiVersion"] == REQUIRED_VERSION
    for page in ("how-to/install.md", "how-to/failed-update.md"):
        assert re.findall(r"`pulumi` (\S+) or newer", (ROOT / "docs" / page).read_text()) == [minimum]


def test_minimum_version_is_not_older_than_sdk():
    assert tuple(map(int, version("pulumi").split("."))) <= PULUMI.oldest
