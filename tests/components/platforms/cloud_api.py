"""Answer the program's own requests to OpenStack and Scaleway from a site, unless a test has its own answers."""

from contextlib import contextmanager
from unittest.mock import AsyncMock

import httpx
import pytest

from talos_stacks.clients.openstack import Session
from talos_stacks.clients.scaleway import Client
from talos_stacks.simulator.cloud.openstack.compute import BootVolumes, Compute
from talos_stacks.simulator.fake_providers.openstack.cloud import Cloud
from talos_stacks.simulator.fake_providers.store import Store
from tests.simulator.scaleway_api import LabApi, answer_with

_REAL_CALL, _REAL_CLIENT = Session.call, Client.__init__


@contextmanager
def cloud_api(site):
    with pytest.MonkeyPatch.context() as monkeypatch:
        if site.kind == "openstack" and Session.call is _REAL_CALL:
            answer_with_nova(monkeypatch, site)
        if site.kind == "scaleway" and Client.__init__ is _REAL_CLIENT:
            answer_with(monkeypatch, LabApi(site.path.parent))
        yield


def answer_with_nova(monkeypatch, site):
    cloud = Cloud(site.machines, Store("openstack", ("things",), site.path), dict)
    nova = Compute({}, AsyncMock(), cloud.transaction)

    async def call(_, service, method, path, body=None, headers=None):
        if service == "compute":
            response = nova.answer(method, f"v2.1{path}", body)
        else:
            response = BootVolumes(cloud.transaction).answer(method, path.removeprefix("/"), body)
        return httpx.Response(response.status, content=response.body)

    monkeypatch.setattr(Session, "call", call)
