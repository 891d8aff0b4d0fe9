"""The mark on a VM that was to be given up stops only an update that would now have to delete that VM."""

from contextlib import nullcontext

import pulumi
import pytest
from talos_stacks.components.update.host_outage import require_confirmation

from talos_stacks.core import tokens
from talos_stacks.state.proxmox import STALE_VMS, HostOutage
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.state.entries import resource

TOPOLOGY = load(small_cluster("proxmox"))
WORKER = "small-worker"


@pytest.mark.parametrize(
    ("name", "replaced", "given_up", "is_rejected"),
    [
        pytest.param(WORKER, [], {}, False, id="kept"),
        pytest.param(WORKER, [WORKER], {}, True, id="replaced"),
        pytest.param("old", [], {}, True, id="retired"),
        pytest.param("old", [], {"old": "pve2"}, False, id="still offline"),
    ],
)
def test_marked_vm_is_dropped_only_while_its_host_is_offline(monkeypatch, name, replaced, given_up, is_rejected):
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)
    state = [
        resource(tokens.PROXMOX_PLATFORM, "platform", outputs={STALE_VMS: {"121": name}}),
        resource(tokens.PROXMOX_VM, name, tokens.PROXMOX_NODE, id="121", retainOnDelete=True),
    ]
    with pytest.raises(pulumi.RunError, match=f"VM of {name} was to be given up") if is_rejected else nullcontext():
        require_confirmation(HostOutage(given_up=given_up), TOPOLOGY, state, replaced)
