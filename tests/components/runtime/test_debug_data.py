import pulumi
import pytest
from pulumi.runtime import resource
from talos_stacks.components.runtime.sdk import disable_debug_data

from talos_stacks.core.process import DEBUG_VARIABLE
from tests.components.mocked import requests
from tests.components.options import cluster


@pytest.fixture(autouse=True)
def _restore_sdk(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pulumi.log, "debug", pulumi.log.debug)
    monkeypatch.setattr(resource, "_get_stack_trace", resource._get_stack_trace)


@pytest.mark.parametrize(("variable", "is_sent"), [("", False), ("1", True)])
def test_debug_logs_and_stack_traces_are_opt_in(monkeypatch: pytest.MonkeyPatch, variable: str, is_sent: bool) -> None:
    debug = pulumi.log.debug
    monkeypatch.setenv(DEBUG_VARIABLE, variable)
    disable_debug_data()
    assert (pulumi.log.debug is debug) is is_sent
    sent = requests(cluster("lab")).values()
    assert sent and all(bool(request.stackTrace.frames) is is_sent for request in sent)
