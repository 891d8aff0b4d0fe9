"""The machines, etcd and Kubernetes of one cluster, and the inputs of an operation on it."""

import asyncio
import tempfile
from dataclasses import replace
from functools import cache, partial

from talos_stacks.clients.talos import client, stacked_etcd, tls
from talos_stacks.clients.talos.api_transport import ApiTransport
from talos_stacks.core.machine_identity import MachineIdentity, Roster
from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT
from talos_stacks.core.progress import EventKind, ProgressEvent
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import Outage
from tests.memory_cluster import transport
from tests.memory_cluster.calls import CallLog
from tests.memory_cluster.connection import HANDLERS, MemoryConnection
from tests.memory_cluster.credentials import kubeadm_credentials, talos_credentials
from tests.memory_cluster.defects import Defects
from tests.memory_cluster.errors import LostConnectionError
from tests.memory_cluster.etcd import Etcd
from tests.memory_cluster.kubernetes import Kubernetes
from tests.memory_cluster.machine import Machine
from tests.memory_cluster.workloads import Workloads

TIMEOUT = 4.0
"""Seconds. It is short because the polls of a wait cost CPU time."""
_KUBELET_PORT = 10250
_cached_context = cache(tls.client_context)


class MemoryCluster(CallLog):
    """``cluster["cp1"]`` is a machine.

    Attributes:
        credentials: Their roster has each Talos machine as it was added.
        handlers: ``handler(machine, request)`` by Talos call, or by request such as `GET /version`. A test may add any.
        lines: What an operation has passed to ``report``.
        missing_tags: The image tags that no registry has.
        vip: The name of the machine that holds the VIP, if there is one.
    """

    def __init__(self, clock):
        super().__init__()
        self.clock = clock
        self.machines = {}
        self.etcd = Etcd(self.machines)
        self.kubernetes = Kubernetes()
        self.workloads = Workloads(self)
        self.credentials = replace(talos_credentials())
        self.handlers = dict(HANDLERS)
        self.lines = []
        self.report = self.lines.append
        self.missing_tags = set()
        self.defects = Defects()
        self.vip = None

    def __getitem__(self, name):
        return self.machines[name]

    @property
    def control_planes(self):
        return tuple(machine.ref for machine in self.machines.values() if machine.is_control_plane)

    @property
    def workers(self):
        return tuple(machine.ref for machine in self.machines.values() if not machine.is_control_plane)

    @property
    def warnings(self):
        return self.reported(EventKind.WARNING)

    def reported(self, kind):
        """Return the reported lines of one EventKind."""
        return [line for line in self.lines if ProgressEvent.parse(line).kind is kind]

    def add(self, name, role, address=None, kind=Machine, **fields):
        """Add a healthy "controlplane" or "worker". With ``has_talos=False`` it is a kubeadm machine."""
        address = str(address or f"192.0.2.{len(self.machines) + 1}")
        machine = kind(self, name=name, address=address, role=role, **({"hostname": name} | fields))
        self.machines[name] = machine
        self.kubernetes.register(machine)
        if machine.is_control_plane:
            machine.join_etcd()
        else:
            self.kubernetes.add_pod(f"app-{name}", name)
        if machine.has_talos:
            roster = Roster({name: (MachineIdentity(machine.cluster_name, machine.hostname, role),)})
            self.credentials = replace(self.credentials, roster=self.credentials.roster | roster)
        else:
            self.credentials = replace(self.credentials, kubeadm=kubeadm_credentials())
        return machine

    def populate(self, control_planes=3, workers=2):
        for number in range(1, control_planes + 1):
            self.add(f"cp{number}", "controlplane")
        for number in range(1, workers + 1):
            self.add(f"w{number}", "worker")
        return self

    def task(self, kind, name, **fields):
        """Return the inputs of an operation on one machine. ``kind`` is Task or a subclass."""
        defaults = {
            "machine": self[name].ref,
            "is_control_plane": self[name].is_control_plane,
            "control_planes": self.control_planes,
            "timeout": TIMEOUT,
            "drain_timeout": TIMEOUT,
            "go_on_undrained": False,
        }
        if issubclass(kind, Outage):
            defaults["accept_quorum_loss"] = False
        return kind(**(defaults | fields))

    def wait_options(self, **options):
        return WaitOptions(**({"timeout": TIMEOUT, "report": self.report} | options))

    def client_pool(self):
        return self.wait_options().client_pool(self.credentials)

    async def connect(self, address, port):
        """Return the machine that listens there, after other tasks have had a chance to run."""
        self.count_attempt()
        await asyncio.sleep(0)
        for machine in self.machines.values():
            if machine.address == address and machine.is_on and machine.is_reachable and _listens(machine, port):
                return machine
        raise LostConnectionError

    def install(self, monkeypatch, lock_folder):
        """Lead all clients of this process to this cluster."""
        monkeypatch.setattr(client, "Connection", partial(MemoryConnection, self))
        monkeypatch.setattr(ApiTransport, "handle_async_request", staticmethod(partial(transport.send_request, self)))
        monkeypatch.setattr("talos_stacks.clients.kubernetes.client.node_client", transport.DirectClient)
        monkeypatch.setattr(tls, "client_context", _cached_context)
        monkeypatch.setattr(asyncio, "open_connection", partial(transport.open_connection, self))
        monkeypatch.setattr(tempfile, "tempdir", str(lock_folder))


def _listens(machine, port):
    ports = {
        TALOS_API_PORT: machine.has_talos,
        KUBERNETES_API_PORT: machine.is_up and machine.is_control_plane,
        stacked_etcd.PORT: machine.is_up and machine.etcd_state == "Running",
        _KUBELET_PORT: machine.is_up,
    }
    return ports.get(port, False)
