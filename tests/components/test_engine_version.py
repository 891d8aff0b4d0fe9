"""A Pulumi version below the minimum is refused before anything is planned."""

import re
from importlib.metadata import version

import grpc
import pulumi
import pytest
from pulumi.runtime.proto import engine_pb2

from components.sdk_patches import REQUIRED_VERSION, require_pulumi_version
from talos_stacks.machinery.yaml.load import load
from talos_stacks.pulumi_cli.tools import PULUMI, dotted
from tests.checkout import ROOT


class Engine:
    """Answers as an engine of some version does."""

    def __init__(self, refusal: grpc.RpcError | None = None) -> None:
        self.refusal = refusal
        self.asked = ""

    def RequirePulumiVersion(self, request: engine_pb2.RequirePulumiVersionRequest) -> None:  # noqa: N802
        self.asked = request.pulumi_version_range
        if self.refusal:
            raise self.refusal


class Refusal(grpc.RpcError):
    def __init__(self, code: grpc.StatusCode, details: str) -> None:
        self._code, self._details = code, details

    def code(self) -> grpc.StatusCode:
        return self._code

    def details(self) -> str:
        return self._details


def under(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("pulumi.runtime.settings.get_engine", lambda: engine)
    require_pulumi_version()


def test_an_engine_that_fits_is_taken(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = Engine()
    under(engine, monkeypatch)
    assert engine.asked == REQUIRED_VERSION


@pytest.mark.parametrize(
    ("refusal", "reason"),
    [
        (Refusal(grpc.StatusCode.UNKNOWN, "Pulumi CLI version 3.237.0 does not satisfy the version range"), "3.237.0"),
        (Refusal(grpc.StatusCode.UNIMPLEMENTED, ""), "does not support the `RequirePulumiVersion` RPC"),
    ],
    ids=["too old", "too old to be asked"],
)
def test_one_that_is_too_old_is_refused_with_the_cure(
    refusal: grpc.RpcError, reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(pulumi.RunError) as caught:
        under(Engine(refusal), monkeypatch)
    assert reason in str(caught.value)
    assert "uses state migrations" in str(caught.value)
    assert str(caught.value).endswith("; upgrade pulumi, or run `.venv/bin/talos-stacks-pulumi` instead")


def test_every_place_has_the_same_minimum_version() -> None:
    minimum = dotted(PULUMI.oldest)
    assert f">={minimum}" == REQUIRED_VERSION
    for project in ("Pulumi.yaml", "talos_stacks/cli/new/project/Pulumi.yaml"):
        assert load((ROOT / project).read_text())[0]["requiredPulumiVersion"] == REQUIRED_VERSION
    assert re.findall(r"`pulumi` (\S+) or newer", (ROOT / "docs/operations.md").read_text()) == [minimum]


def test_the_minimum_version_is_not_older_than_the_sdk():
    assert tuple(map(int, version("pulumi").split("."))) <= PULUMI.oldest
