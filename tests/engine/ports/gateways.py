"""A stack behind a gateway of either cloud, with the simulator's API in this process."""

import asyncio
from unittest.mock import AsyncMock, Mock

import httpx

from talos_stacks.clients.openstack import Session
from talos_stacks.core import tokens
from talos_stacks.engine.ports.port_forwards import PortForwards, Purpose
from talos_stacks.platforms.gateway import Gateway
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.engine.ports.keeper_thread import keep_ports_in_thread
from tests.engine.ports.openstack_project import Project, cluster
from tests.simulator.scaleway_api import LabApi, answer_with

CONTROL_PLANE, WORKER = "10.30.0.111", "10.30.0.121"
ALL_PORTS = {40111, 50111, 50121}


class Cloud:
    """``errors`` has the statuses with which the next requests of a method fail. Each request yields to other tasks."""

    def __init__(self, kind, folder, monkeypatch):
        self.cluster = cluster() if kind == "openstack" else small_cluster(kind)
        self.cluster["platform"]["talosApi"] = {"open": "during-up"}
        self.deployed = [CONTROL_PLANE, WORKER]
        self.others = []
        self.errors = {}
        self.config = {
            f"talos-stacks:{name}": {"value": "not-a-key"} for name in ("openstackSecret", "scalewaySecretKey")
        }
        self.config["talos-stacks:cluster"] = {"objectValue": self.cluster}
        self.stack = Mock(deployment=self._deployment, config=lambda *_: self.config, short_name="small")
        self.stack.name = "small"
        with Store("scaleway", ("things",), folder / "scaleway.json").transaction() as state:
            state["things"]["fr-par-1/ip"] = {"kind": "public address", "name": "203.0.113.10", "uses": []}
            state["things"]["fr-par-1/gateway"] = {"kind": "public gateway", "name": "small", "uses": ["fr-par-1/ip"]}
        scaleway, openstack = LabApi(folder), Project()
        answer_with(monkeypatch, lambda request: self._answer(request.method, scaleway, request))
        monkeypatch.setattr(Session, "call", lambda _, *call: self._answer(call[1], openstack.call, *call))
        monkeypatch.setattr(Gateway, "_is_in_maintenance", AsyncMock(return_value=False))
        keep_ports_in_thread(monkeypatch)

    def user(self, purpose=Purpose.COMMAND):
        """Return what a keeper has. It shares nothing with the others but the cloud, as on another machine."""
        return PortForwards(self.stack, load(self.cluster), "not-a-key", purpose)

    async def opened(self, purpose=Purpose.COMMAND):
        user = self.user(purpose)
        assert await user.open()
        return user

    async def rules(self):
        return await self.user().gateway.forwards()

    async def reachable(self):
        return {rule.public for rule in await self.rules() if rule.private in (6443, 50000)}

    async def _answer(self, method, api, *arguments):
        await asyncio.sleep(0)
        if self.errors.get(method):
            return httpx.Response(self.errors[method].pop(), json={"message": "denied"})
        return await api(*arguments)

    def _deployment(self):
        def resource(token, name, **inputs):
            urn = f"urn:pulumi:small::talos-stacks::{token}::{name}"
            return {"urn": urn, "type": token, "custom": True, "id": "mine", "inputs": inputs}

        nodes = [resource(tokens.CONFIGURATION_APPLY, address, node=address) for address in self.deployed]
        return {"resources": [resource("openstack:networking/subnet:Subnet", "subnet"), *nodes, *self.others]}
