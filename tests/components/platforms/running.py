"""Stacks on a fake platform whose nodes are configured, and what a preview would erase in them."""

import errno
from unittest.mock import AsyncMock

import pytest
from grpclib.client import Channel

from talos_stacks.core import tokens
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster

WORKER, DATA = "small-worker", "small-worker-data"
SECRETS = {"gitopsKey": "key", "diskPassphrase": "key"}
WITH_DATA = {
    "openstack": {"availabilityZone": "az1", "bootVolume": {"size": 40}, "volumes": {"data": {"size": 100}}},
    "proxmox": {"volumes": {"data": {"slot": 1, "size": 100}}},
    "scaleway": {"ephemeral": {"size": 50}, "volumes": {"data": {"size": 100}}},
}


def cluster(kind, **worker):
    """Return the small cluster with a data volume on its worker. None removes a key."""
    result = small_cluster(kind) | {"allowSchedulingOnControlPlanes": False}
    keys = result["nodes"][1] | WITH_DATA[kind] | worker
    result["nodes"][1] = {key: value for key, value in keys.items() if value is not None}
    return result


@pytest.fixture(autouse=True)
def without_nodes(monkeypatch):
    monkeypatch.setattr(Channel, "_create_connection", AsyncMock(side_effect=OSError(errno.ENETUNREACH, "no route")))


@pytest.fixture(scope="module")
def first_updates(tmp_path_factory):
    deployments = {}

    def deployed(kind, topology):
        key = str(topology)
        if key not in deployments:
            site = Site(kind, tmp_path_factory.mktemp(kind), topology)
            if kind == "bare-metal":  # It needs no provider, so any site will do.
                site = Site("scaleway", site.path.parent)
            deployments[key] = Deployment(site)
            deployments[key].secrets |= SECRETS
            deployments[key].up(topology)
        return deployments[key]

    return deployed


@pytest.fixture
def running(first_updates, tmp_path):
    """Return a function that returns a stack whose nodes are configured."""

    def stack(kind, topology=None):
        topology = topology or cluster(kind)
        result = first_updates(kind, topology).copy(tmp_path)
        result.secrets |= SECRETS
        result.applied = [entry for entry in result.state.values() if tokens.BRING_UP in entry["urn"]]
        return result

    return stack


def erased(steps):
    """Return the steps that delete or replace a VM or a volume."""
    kinds = ("Instance", "Server", "VmLegacy", "Volume")
    return {step for step in steps if step.kind in kinds and step.operation in ("delete", "replace")}
