"""The hint for a node that stays unready advises a rollback only if the old etcd could start."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import Code, NotReady, TalosError
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.node.annotations import ANNOTATION, Marker, Phase, marker_in
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.talos_upgrade import observe

OLD, NEW = ("3.6.12", "3.6.0"), ("3.7.1", "3.7.0")
CASES = {
    "only control plane": ("v1.13.9", "v1.14.0", [NEW], False),
    "last control plane": ("v1.13.9", "v1.14.0", [NEW, NEW, NEW], False),
    "from etcd 3.5": ("v1.10.7", "v1.11.5", [OLD], False),
    "no member responds": ("v1.13.9", "v1.14.0", [None], False),
    "marker of an older release": ("", "v1.14.0", [NEW], False),
    "first control plane": ("v1.13.9", "v1.14.0", [NEW, OLD, None], True),
    "new etcd never started": ("v1.13.9", "v1.14.0", [None, ("3.7.1", "3.6.0")], True),
    "pinned etcd": ("v1.13.9", "v1.14.0", [OLD], True),
    "same etcd": ("v1.12.4", "v1.13.9", [None], True),
    "patch release": ("v1.14.0", "v1.14.1", [NEW], True),
    "worker": ("v1.13.9", "v1.14.0", [], True),
}


async def client_of(member):
    if member is None:
        raise TalosError("cp", Code.UNAVAILABLE, "no connection")
    status = SimpleNamespace(version=member[0], storage_version=member[1])
    return SimpleNamespace(etcd_status=AsyncMock(return_value=status))


@pytest.mark.parametrize(("previous", "target", "members", "is_advised"), CASES.values(), ids=CASES)
async def test_rollback_is_advised_only_if_the_old_etcd_can_start(monkeypatch, previous, target, members, is_advised):
    monkeypatch.setattr(observe, "poll_until", AsyncMock(side_effect=NotReady("cp", "ready", "unready", "look")))
    node = NodeRef("cp", "10.0.0.1")
    release = SimpleNamespace(machine=node, version=target, is_control_plane=bool(members), control_planes=members)
    observer = observe.Observer(release, SimpleNamespace(client=client_of), None, WaitOptions(), adopt=False)
    marker = marker_in({ANNOTATION: Marker(Phase.INSTALLED, "boot", "image", previous=previous).text})
    with pytest.raises(NotReady, match="look; if the new version is the cause") as error:
        await observer.wait_until_ready(marker)
    assert ("`talosctl -n 10.0.0.1 rollback`" in str(error.value)) == is_advised
    assert ("restore a snapshot" in str(error.value)) != is_advised
