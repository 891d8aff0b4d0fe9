"""When the program itself opens the gateway's ports, and that it closes them again."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub
from talos_stacks.components.runtime.registry import ProgramRegistry
from talos_stacks.components.update import gateway_ports

from talos_stacks.core.errors import PulumiError
from talos_stacks.core.internal_variables import MANAGED_PORT_FORWARDS
from talos_stacks.platforms.gateway import PortForwardError
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.state.entries import behind_gateway


@pytest.fixture
def program(monkeypatch):
    """An update by plain Pulumi. ``open`` starts the keeper of the ports."""
    program = Mock(open=AsyncMock(return_value=Mock()), monitor=Mock(ResourceMonitorStub), secret="key")
    program.is_preview = program.is_inline = False
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: program.is_preview)
    for name, value in {
        "settings": SimpleNamespace(get_monitor=lambda: program.monitor),
        "current_program": ProgramRegistry,
        "Engine": Mock(),
        "PortKeeper": program,
        "is_inline_program": lambda: program.is_inline,
        "at_end_of_run": program.at_end_of_run,
        "after_last_step": program.after_last_step,
    }.items():
        monkeypatch.setattr(gateway_ports, name, value)
    return program


async def update(program, kind="openstack", mode="during-up"):
    cluster = small_cluster(kind) if mode is None else behind_gateway(kind)
    if mode is not None:
        cluster["platform"]["talosApi"] = {"open": mode}
    secret = Mock(future=AsyncMock(return_value=program.secret)) if program.secret else None
    config = Mock(get_secret=lambda _: secret, require_secret=lambda _: secret, full_key=str)
    await gateway_ports.open_gateway_ports(SimpleNamespace(topology=load(cluster), settings=cluster, config=config))


@pytest.mark.parametrize(("is_inline", "end"), [(False, "after_last_step"), (True, "at_end_of_run")])
async def test_ports_stay_open_until_the_end_and_a_failure_to_close_them_is_an_error(program, is_inline, end):
    program.is_inline = is_inline
    await update(program)
    opening, (name, (close,), _) = program.method_calls
    assert (opening.args[-1], opening.kwargs, name) == ("key", {"is_update": True}, end)
    program.open.return_value.close.side_effect = PortForwardError("the ports may still be open")
    with pytest.raises(pulumi.RunError, match="may still be open"):
        await close()


@pytest.mark.parametrize("reason", ["preview", "unit test", "command", "no gateway", "closed", "own provider"])
async def test_program_opens_no_port_without_a_need(program, monkeypatch, reason):
    program.is_preview = reason == "preview"
    program.monitor = None if reason == "unit test" else program.monitor
    program.secret = "" if reason == "own provider" else program.secret
    monkeypatch.setenv(MANAGED_PORT_FORWARDS, "1" if reason == "command" else "")
    stacks = {"no gateway": ("openstack", None), "closed": ("scaleway", False), "own provider": ("openstack", False)}
    await update(program, *stacks.get(reason, ()))
    assert program.method_calls == []


async def test_missing_credential_stops_an_update_that_needs_the_ports(program):
    program.secret = ""
    with pytest.raises(pulumi.RunError, match=r"openstackSecret: platform\.talosApi\.open needs this secret"):
        await update(program)


@pytest.mark.parametrize("error", [PortForwardError, PulumiError])
async def test_ports_that_cannot_be_opened_stop_the_update(program, error):
    program.open.side_effect = error("no answer")
    with pytest.raises(pulumi.RunError, match="no answer"):
        await update(program)
