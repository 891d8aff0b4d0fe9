"""A simulated control plane node that reports what a configuration restarts."""

from contextlib import asynccontextmanager

from talos_stacks.simulator.machine.configuration import validate_config
from talos_stacks.simulator.machine.resources.kubernetes import KUBELET_INPUTS, ROOT_SECRETS, versions
from tests.simulator.machine.lab import etcd, running, until
from tests.versions import DEFAULT

KUBELET = "kubelet"


class Node:
    """The only control plane node of a cluster."""

    def __init__(self, lab):
        self.lab = lab
        self.machine = lab.named("cp1")

    @property
    def session(self):
        return self.machine.session

    async def apply(self, *patches):
        """Apply a configuration, and wait until Talos has rendered the static pods from it."""
        text = self.lab.configuration("cp1", "controlplane", *patches)
        settings, _ = validate_config(text, self.session.entry.version)
        # Not through the API, whose port closes for a moment after a new certificate or network.
        self.session.persist_config(text)
        self.session.configure(text, settings)
        await until(lambda: self.session.static_pods.issued_for == versions(self.session, ROOT_SECRETS), "certificates")

    async def restarts_for(self, *patches):
        """Return the components that restart when the patches are added to the plain configuration."""
        await self.apply()
        return await self.restarts_after(*patches)

    async def restarts_after(self, *patches):
        """Return the components that restart when these patches replace the current ones."""
        before = self._inputs()
        await self.apply(*patches)
        after = self._inputs()
        return {name for name in before if after.get(name) != before[name]}

    def _inputs(self):
        return {**self.session.static_pods.rendered, KUBELET: [versions(self.session, it) for it in KUBELET_INPUTS]}


@asynccontextmanager
async def started(directory, contract):
    async with asynccontextmanager(running)(directory, etcd()) as lab:
        lab.use({**DEFAULT, "contract": contract})
        machine = await lab.in_maintenance("cp1", 11, platform="nocloud")
        await lab.apply(machine, lab.configuration("cp1"))
        await lab.bootstrap(machine)
        await until(lambda: lab.events("apiserver-up"), "the API server")
        yield Node(lab)
