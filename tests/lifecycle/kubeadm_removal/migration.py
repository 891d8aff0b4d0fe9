"""A half-migrated cluster in memory, and the removal of its kubeadm machines through their resource."""

import json
import re

import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.core.progress import EventKind, ProgressEvent
from talos_stacks.engine.plugin.resources.base import Call
from talos_stacks.engine.plugin.resources.nodes import DepartureResource
from talos_stacks.lifecycle.kubeadm_removal.machine import REMOVAL
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from tests.lifecycle.kubeadm_removal.fake_openstack import CREDENTIAL, POOL, SUBNET, URL
from tests.topology.stacks import valid


def serve_tokens(memory, *, other_issuer=""):
    """Let the API servers accept each other's tokens, except for the one named ``other_issuer``."""

    def token_of(machine):
        return "other" if machine.name == other_issuer else "kubeadm"

    def issue(machine, _):
        return {"status": {"token": token_of(machine)}}

    def review(machine, request):
        return {"status": {"authenticated": json.loads(request.content)["spec"]["token"] == token_of(machine)}}

    memory.handlers["POST /api/v1/namespaces/kube-system/serviceaccounts/default/token"] = issue
    memory.handlers["POST /apis/authentication.k8s.io/v1/tokenreviews"] = review


class Migration:
    """old1, old2, ... and old-worker run kubeadm. cp1, cp2, ... and w1 run Talos."""

    def __init__(self, memory, *, kubeadm=3, talos=1):
        self.memory = memory
        self.has_operator = True
        """Whether someone powers the machine off when the removal asks for that."""
        memory.populate(control_planes=talos, workers=1)
        for number in range(1, kubeadm + 1):
            memory.add(f"old{number}", "controlplane", has_talos=False)
        memory.add("old-worker", "worker", has_talos=False)
        serve_tokens(memory)

    @property
    def changes(self):
        """The changes, without the marker, and the objects with which API servers and pod network are tested."""
        return [change for change in self.memory.changes if not re.search("annotate|token|secrets/|-probe-", change)]

    def settings(self):
        """The stack file's cluster, in which cp1 replaces old1, and then w1 replaces old-worker."""
        entries = {
            name: {"name": name, "role": machine.role, "address": machine.address}
            for name, machine in self.memory.machines.items()
        }
        pairs = {"cp1": "old1", "w1": "old-worker"}
        nodes = [
            entries.pop(new) | {"replaces": old, "installDisk": {"serial": "SYSTEM"}} for new, old in pairs.items()
        ]
        kubeadm = {"nodes": list(entries.values())}
        cluster = valid("kubeadm") | {"name": "memory", "nodes": nodes, "kubeadm": kubeadm, "rollout": {"timeout": 30}}
        cluster["network"] |= {"nodes": "192.0.2.0/24", "gateway": "192.0.2.254"}
        del cluster["backup"]
        return cluster

    def openstack_settings(self):
        """The same cluster on the fake OpenStack, with an existing load balancer pool."""
        cluster = self.settings()
        login = {"authUrl": f"{URL}/v3", "applicationCredential": CREDENTIAL["id"], "insecure": True}
        cluster["platform"] = valid("openstack")["platform"] | login | {"loadBalancerPool": POOL}
        cluster["platform"]["network"] = {"id": cluster["platform"].pop("externalNetwork"), "subnet": SUBNET}
        del cluster["network"]["interface"]
        for node in cluster["nodes"]:
            del node["installDisk"]
            node["flavor"] = "m1.large"
        return cluster

    def mark(self, name):
        """Leave the marker of a removal that has deleted the machine's pool member."""
        self.memory.kubernetes.annotations(name)[REMOVAL] = json.dumps({"members": [{"protocol_port": 6443}]})

    async def abandon(self, name, cloud="", **inputs):
        """Let a removal time out at the power-off prompt."""
        self.has_operator = False
        with pytest.raises(OperationError, match="to be powered off"):
            await self.remove(name, cloud, **inputs)

    def inputs(self, name, *, successor="", **fields):
        """Without a ``successor`` that has joined, the next machine gets the same address."""
        memory = self.memory
        others = tuple(node for node in memory.control_planes if node.name != name)
        fields |= {"successor": memory[successor or name].ref, "control_planes": others}
        return memory.task(KubeadmRemoval, name, **fields).properties()

    async def remove(self, name, cloud="", **inputs):
        def report(line):
            self.memory.report(line)
            if self.has_operator and ProgressEvent.parse(line).kind is EventKind.NOTICE and "poweroff" in line:
                self.memory.clock.later(0.2, lambda: self.power_off(name))

        call = Call(lambda: self.memory.credentials, report, cloud=cloud)
        await DepartureResource().create(self.inputs(name, **inputs), call)

    async def refresh(self, name, **inputs):
        call = Call(lambda: self.memory.credentials, self.memory.report)
        return await DepartureResource().read(self.inputs(name, **inputs), call)

    def power_off(self, name):
        """Kubernetes does not notice this during the removal."""
        self.memory[name].is_on = False
        self.memory.changes.append(f"power off {name}")
