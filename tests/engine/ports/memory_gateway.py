"""A gateway whose forwards are a set, for tests in virtual time. gateways.py has the simulator's APIs instead."""

from unittest.mock import Mock

from talos_stacks.core import tokens
from talos_stacks.engine.ports import port_forwards
from talos_stacks.engine.ports.port_forwards import PortForwards, Purpose
from talos_stacks.engine.ports.port_leases import Lease
from talos_stacks.platforms.scaleway.gateway import ScalewayGateway
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.engine.ports.gateways import CONTROL_PLANE, WORKER
from tests.state.entries import resource


class MemoryCloud:
    """A stack on Scaleway with ``open: during-up``.

    Attributes:
        errors: For a method of the gateway, the errors that its next calls raise.
        missing: The addresses to which the gateway accepts no forward.
        awaited: The public ports of each wait for answers.
    """

    def __init__(self, monkeypatch):
        self.cluster = small_cluster("scaleway")
        self.set_mode("during-up")
        self.deployed = [CONTROL_PLANE, WORKER]
        self.others = []
        self.rules = set()
        self.errors = {}
        self.missing = set()
        self.rejection = ""
        self.awaited = []
        self.config = {
            "talos-stacks:cluster": {"objectValue": self.cluster},
            "talos-stacks:scalewaySecretKey": {"value": "not-a-key"},
        }
        self.stack = Mock(deployment=Mock(side_effect=self._deployment), config=lambda *_: self.config)
        self.stack.name = self.stack.short_name = "small"
        monkeypatch.setitem(port_forwards._GATEWAYS, "scaleway", type("Gateway", (_Gateway,), {"cloud": self}))

    def set_mode(self, mode):
        self.cluster["platform"]["talosApi"] = {"open": mode}

    def user(self, purpose=Purpose.COMMAND):
        return PortForwards(self.stack, load(self.cluster), "not-a-key", purpose)

    async def opened(self, purpose=Purpose.COMMAND):
        user = self.user(purpose)
        assert await user.open()
        return user

    @property
    def reachable(self):
        return {rule.public for rule in self.rules if not Lease.parse(rule)}

    @property
    def leases(self):
        return sorted(filter(None, map(Lease.parse, self.rules)), key=lambda lease: lease.kind)

    def drop_leases(self):
        self.rules -= {lease.forward for lease in self.leases}

    def drop_port(self, public):
        self.rules = {rule for rule in self.rules if rule.public != public}

    def _deployment(self):
        nodes = [resource(tokens.CONFIGURATION_APPLY, address, inputs={"node": address}) for address in self.deployed]
        return {"resources": [*nodes, *self.others]}


class _Gateway(ScalewayGateway):
    cloud: MemoryCloud

    @classmethod
    async def open_since(cls, *_):
        return dict.fromkeys(cls.cloud.rules, "noon")

    async def forwards(self):
        return set(self.cloud.rules)

    async def add(self, forward):
        self._fail("add")
        if forward.address in self.cloud.missing or forward.public in {rule.public for rule in self.cloud.rules}:
            return False
        self.cloud.rules.add(forward)
        return True

    async def remove(self, forwards):
        self.cloud.rules -= set(forwards)

    async def open(self, forwards):
        self.cloud.rules |= {forward for forward in forwards if forward.address not in self.cloud.missing}
        self._fail("open")
        return self.cloud.rejection

    async def close(self, forwards):
        self._fail("close")
        closed = self.cloud.rules.intersection(forwards)
        self.cloud.rules -= closed
        return len(closed)

    async def wait_for_answers(self, forwards):
        self.cloud.awaited.append({forward.public for forward in forwards})

    def _fail(self, method):
        if errors := self.cloud.errors.get(method):
            raise errors.pop(0)
