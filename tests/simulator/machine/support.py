"""Start, change and observe simulated machines."""

from typing import Any

import pytest
import yaml

from talos_stacks.clients.talos.gen.common_pb2 import CRI, NS_SYSTEM
from talos_stacks.clients.talos.gen.image_pb2 import ImageServicePullRequest
from talos_stacks.clients.talos.gen.lifecycle_pb2 import LifecycleServiceUpgradeRequest
from talos_stacks.clients.talos.gen.machine_pb2 import EtcdMemberListRequest, ResetRequest
from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.machine.http import Response, send_request
from talos_stacks.simulator.machine.machine import SimulatedMachine
from talos_stacks.simulator.machine.pki import CertificateAuthority, client_context
from tests.documents import document
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.patches import installer, route
from tests.versions import NEXT_TALOS_PATCH

SYSCTL = document("SysctlConfig", params={"net.core.somaxconn": "65535"})
FILE = "machine:\n  files:\n  - path: /var/lib/x\n    content: hello\n    permissions: 0o644\n    op: create\n"


async def start_machine_with_version(lab: Lab, version: str, role: str = "controlplane") -> SimulatedMachine:
    return await start_machine(lab, "a", 11, role, platform="nocloud", talos_version=version)


CONTROL_PLANES = ["cp1", "cp2", "cp3"]


async def kubernetes(lab: Lab, host: str, path: str, organization: str | None = "system:masters") -> Response:
    authority = CertificateAuthority(lab.secrets.k8s.crt.encode(), lab.secrets.k8s.key.encode())
    pair = authority.issue("tester", [CLIENT_AUTH], organization=organization) if organization else None
    return await send_request(host, 6443, client_context(authority.crt, pair), path)


def dead_route(lab: Lab, destination: str) -> str:
    """Return a patch that routes a part of the lab's subnet, such as ``0/28``, via a gateway that does not exist."""
    return route(f"{lab.network}.{destination}", f"{lab.network}.99")


async def members(lab: Lab, via: str = "cp1", **request: bool) -> dict[str, Any]:
    response = await lab.call(lab.named(via), "EtcdMemberList", EtcdMemberListRequest(**request))
    return {member.hostname: member for member in response.messages[0].members}


async def healthy_again(lab: Lab, machine: SimulatedMachine, boots: int) -> None:
    def back() -> bool:
        session = machine.session
        return bool(
            len(lab.events("boot", machine.name)) > boots
            and session
            and session.etcd
            and session.etcd.healthy
            and session.kubeapi
            and session.kubeapi.running
            and session.kubelet.joined
        )

    await until(back, f"{machine.name} is back")


def all_healthy(cluster: Lab) -> bool:
    """Return whether every running etcd service is healthy."""
    services = [machine.session.etcd for machine in cluster.simulation.machines.values() if machine.session]
    return all(etcd.healthy for etcd in services if etcd)


async def installed(lab: Lab, patch: str, **hardware: object) -> SimulatedMachine:
    machine = await lab.in_maintenance("a", 11, **hardware)
    await lab.apply(machine, lab.configuration("a", "controlplane", patch))
    await until(lambda: machine.disk.installed, "the installation")
    await wait_for_version(lab, machine, machine.next_entry.version)
    return machine


LEGACY = """\
machine:
  network:
    interfaces:
      - interface: bond0
        mtu: 9000
        bond: {mode: 802.3ad, deviceSelectors: [{busPath: "0000:18:00.0"}, {busPath: "0000:18:00.1"}]}
        vlans: [{vlanId: 110, addresses: [10.1.0.11/24], routes: [{gateway: 10.1.0.1}], vip: {ip: 10.1.0.5}}]
      - {interface: eno9, addresses: [10.9.0.11/24]}
"""
DOCUMENTS = """\
- {kind: VLANConfig, name: bond0.110, parent: bond0, vlanID: 110,
   addresses: [{address: 10.1.0.11/24}], routes: [{gateway: 10.1.0.1}]}
- {kind: LinkAliasConfig, name: net%d, selector: {match: "glob('0000:18:*', link.bus_path)"}}
- {kind: BondConfig, name: bond0, mtu: 9000, links: [net0, net1]}
- {kind: LinkConfig, name: eno9, addresses: [{address: 10.9.0.11/24}]}
- {kind: Layer2VIPConfig, name: 10.1.0.5}
"""
both_formats = pytest.mark.parametrize("documents", [[yaml.safe_load(LEGACY)], yaml.safe_load(DOCUMENTS)])


async def start_machine(
    lab: Lab, name: str, octet: int, role: str = "controlplane", **hardware: object
) -> SimulatedMachine:
    """Create and configure a machine, and wait until it has booted."""
    machine = await lab.in_maintenance(name, octet, **hardware)
    await lab.apply(machine, lab.configuration(name, role))
    await until(lambda: machine.session and machine.session.cri, f"{name} runs")
    if role == "controlplane":
        await until(lambda: lab.is_reachable(machine), f"the API of {name}")
    return machine


def labels(*names: str) -> ResetRequest:
    """Return a non-graceful reset request for single partitions."""
    request = ResetRequest(reboot=True)
    for name in names:
        request.system_partitions_to_wipe.add(label=name, wipe=True)
    return request


NEXT = installer(NEXT_TALOS_PATCH)


async def wait_for_version(lab: Lab, machine: SimulatedMachine, version: str) -> None:
    """Wait until the machine runs this version and its API responds."""
    await until(lambda: machine.version == version and machine.session and machine.session.cri, f"{version} runs")
    await until(lambda: lab.is_reachable(machine), "the API")


async def pull(lab: Lab, machine: SimulatedMachine, image: str, namespace: Any = NS_SYSTEM) -> str:
    """Pull an image and return its name with the digest."""
    request = ImageServicePullRequest(image_ref=image)
    request.containerd.driver, request.containerd.namespace = CRI, namespace
    responses = await lab.stream(machine, "ImageService/Pull", request)
    assert [step.WhichOneof("response") for step in responses[:-1]] == ["pull_progress"] * (len(responses) - 1)
    return str(responses[-1].name)


def request_of(image: str) -> LifecycleServiceUpgradeRequest:
    """Return a LifecycleService request that installs a previously pulled image."""
    request = LifecycleServiceUpgradeRequest()
    request.containerd.driver, request.containerd.namespace = CRI, NS_SYSTEM
    request.source.image_name = image
    return request
