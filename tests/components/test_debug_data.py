import pulumi
import pytest
from pulumi.runtime import resource

from components.sdk_patches import DEBUG_VARIABLE, disable_debug_data
from tests.components.mocked import requests
from tests.components.test_options import cluster


@pytest.fixture(autouse=True)
def _put_back(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pulumi.log, "debug", pulumi.log.debug)
    monkeypatch.setattr(resource, "_get_stack_trace", resource._get_stack_trace)


@pytest.mark.parametrize(("asked_for", "kept"), [("", False), ("1", True)])
def test_debug_lines_and_stack_traces_are_sent_where_somebody_asks(
    monkeypatch: pytest.MonkeyPatch, asked_for: str, kept: bool
) -> None:
    debug = pulumi.log.debug
    monkeypatch.setenv(DEBUG_VARIABLE, asked_for)
    disable_debug_data()
    assert (pulumi.log.debug is debug) is kept
    sent = requests(cluster("lab")).values()
    assert sent and all(bool(request.stackTrace.frames) is kept for request in sent)
