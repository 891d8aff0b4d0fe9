"""The steps on Proxmox VE, in their order. Each can run again after a failure, and returns a line to print."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.hardware import read_identity, read_system, read_volumes
from tests.real.expectations import expect, expect_equal, expect_failure
from tests.real.proxmox.host import Host
from tests.real.proxmox.variables import WORKER_SIZE
from tests.real.run import Run, name_steps
from tests.real.settings import CONTROL_PLANES, WORKER
from tests.real.workload import keep_pods_running, unchanged_pod

CONTROL_PLANE = CONTROL_PLANES[0]
_MIB, _GIB = 2**20, 2**30
_NEW_MEMORY, _NEW_DISK_SIZE = 3072, 24
_SYSTEM_DISK = "scsi0"
_REGISTRY = "registry.k8s.io"
_MIRROR_FILE = "all/93-bad-mirror.yaml.j2"
_MIRROR_PATCH = """\
{%% if facts.in_documents %%}
apiVersion: v1alpha1
kind: RegistryMirrorConfig
name: %(registry)s
endpoints: [{ url: "https://mirror.invalid" }]
skipFallback: true
{%% else %%}
machine:
  registries:
    mirrors:
      %(registry)s: { endpoints: ["https://mirror.invalid"], skipFallback: true }
{%% endif %%}
"""


async def first_up(run: Run) -> str:
    await run.project.plain_up()
    await run.project.save_credentials()
    pods = await _expect_cluster(run)
    return f"plain `pulumi up` exited with 0, and {CONTROL_PLANE} is ready; {pods}"


async def add_worker(run: Run) -> str:
    with run.project.edit() as cluster:
        cluster["nodes"] = run.settings.cluster["nodes"]
    async with _undisturbed_control_plane(run):
        await run.project.plain_up()
        pods = await _expect_cluster(run)
    return f"{WORKER} is ready; {pods}"


async def change_memory(run: Run) -> str:
    pods = await _change_worker(run, memory=_NEW_MEMORY)
    memory = ((await run.cluster.query(read_system, [WORKER]))[WORKER].memory or 0) // _MIB
    result = f"the VM has {_NEW_MEMORY} MiB, and Talos sees {memory} MiB"
    # Talos sees less than the VM has, because the firmware and the kernel keep a part.
    expect(WORKER_SIZE["memory"] < memory <= _NEW_MEMORY, f"{WORKER} does not use the new memory: {result}")
    return f"{result}; {pods}"


async def grow_disk(run: Run) -> str:
    pods = await _change_worker(run, diskSize=_NEW_DISK_SIZE)
    size = (await run.cluster.query(read_volumes, [WORKER]))[WORKER]["EPHEMERAL"].size / _GIB
    result = f"the disk has {_NEW_DISK_SIZE} GiB, and its EPHEMERAL partition has {size:.1f} GiB"
    expect(size > WORKER_SIZE["diskSize"], f"{WORKER} does not use the new space: {result}")
    return f"{result}; {pods}"


async def upgrade_talos(run: Run) -> str:
    uuids = await _vm_uuids(run)
    with run.project.edit() as cluster:
        cluster["versions"]["talos"] = run.settings.talos_upgrade
    await run.project.plain_up()
    pods = await _expect_cluster(run)
    expect_equal(await _vm_uuids(run), uuids, "UUIDs of the VMs")
    return f"both nodes run {run.settings.talos_upgrade} in the same VMs; {pods}"


async def replace_worker(run: Run) -> str:
    old_uuid, old_uid = (await _vm_uuids(run)).get(WORKER), await run.cluster.node_uid(WORKER)
    async with _undisturbed_control_plane(run):
        # After an interruption, the worker may already have a new VM. Only its replacement shows in this attempt.
        await run.project.talos_stacks("replace", WORKER, "--yes", "--again")
        pods = await _expect_cluster(run)
    expect((await _vm_uuids(run))[WORKER] != old_uuid, f"{WORKER} still has its old VM")
    expect(await run.cluster.node_uid(WORKER) != old_uid, f"{WORKER} still has its old Node")
    return f"{WORKER} has a new VM and a new Node; {pods}"


async def destroy_first_cluster(run: Run) -> str:
    return await destroy(run)


async def failed_pull(run: Run) -> str:
    """Begin a second cluster with a mirror that does not resolve. No name below .invalid does."""
    with run.project.edit() as cluster:
        cluster |= run.settings.first_cluster
    run.project.patch_file(_MIRROR_FILE).write_text(_MIRROR_PATCH % {"registry": _REGISTRY})
    expect_failure(await run.project.plain_up(check=False), "cannot pull", f"{_REGISTRY}/")
    expect((await Host(run.settings).vm(CONTROL_PLANE)).is_running, f"the VM of {CONTROL_PLANE} does not run")
    await run.project.issue_talosconfig()
    etcd = (await run.cluster.query(Client.services, [CONTROL_PLANE]))[CONTROL_PLANE].get("etcd")
    expect(etcd is None or etcd.state != "Running", f"etcd runs on {CONTROL_PLANE}, although its pull has failed")
    return f"`pulumi up` named the pull from {_REGISTRY}; the VM runs, and etcd does not"


async def corrected_pull(run: Run) -> str:
    uuids = await _vm_uuids(run)
    run.project.patch_file(_MIRROR_FILE).unlink(missing_ok=True)
    await run.project.plain_up()
    await run.project.save_credentials()
    pods = await _expect_cluster(run)
    expect_equal(await _vm_uuids(run), uuids, "UUIDs of the VMs")
    return f"without the mirror, `pulumi up` finished the cluster in the same VM; {pods}"


async def destroy(run: Run) -> str:
    host = Host(run.settings)
    await run.project.talos_stacks("destroy", "--yes")
    inventory = await host.inventory()
    expect(not inventory.describe(), f"{host.name} still has {', '.join(inventory.describe())}")
    if inventory.pools is None:
        return f"{host.name} has no VM, disk or boot image of the run; its API does not list pools"
    return f"{host.name} has no VM, disk, boot image or pool of the run"


async def _change_worker(run: Run, **keys: int) -> str:
    """Change keys of the worker, which must keep its VM."""
    uuids = await _vm_uuids(run)
    with run.project.edit() as cluster:
        expect_equal(cluster["nodes"][-1]["name"], WORKER, "last node of the stack file, which add-worker adds")
        cluster["nodes"][-1] |= keys
    async with _undisturbed_control_plane(run):
        await run.project.plain_up()
        pods = await _expect_cluster(run)
    expect_equal(await _vm_uuids(run), uuids, "UUIDs of the VMs")
    return pods


@asynccontextmanager
async def _undisturbed_control_plane(run: Run) -> AsyncIterator[None]:
    """Fail if the control plane node reboots during the block, or if its pod is replaced or restarted."""
    boot_ids = await run.cluster.query(Client.boot_id, [CONTROL_PLANE])
    async with unchanged_pod(run, CONTROL_PLANE):
        yield
    expect_equal(await run.cluster.query(Client.boot_id, [CONTROL_PLANE]), boot_ids, "boot IDs")


async def _expect_cluster(run: Run) -> str:
    """Compare the host, the guests and Kubernetes with the stack file, and describe the pods."""
    host, cluster = Host(run.settings), run.project.cluster()
    names = [node["name"] for node in cluster["nodes"]]
    await run.cluster.wait_until_healthy(names)
    await run.cluster.expect_talos(cluster["versions"]["talos"], names)
    identities, attached = await run.cluster.query(read_identity, names), set()
    for node in cluster["nodes"]:
        vm = await host.vm(node["name"])
        _expect_vm(vm, node)
        guest_uuid, _ = identities[node["name"]]
        expect_equal(guest_uuid.lower(), vm.uuid, f"UUID of the machine at {node['address']}")
        attached.add(vm.drives[_SYSTEM_DISK].volume)
    # `destroy` proves something only if the inventory shows these while they exist.
    inventory = await host.inventory()
    expect_equal(set(inventory.guests), {host.vm_ids[name] for name in names}, f"VMs on {host.name}")
    expect_equal(attached - inventory.disks, set(), f"system disks that {host.name} does not list")
    expect_equal(len(inventory.images), 1, f"number of boot images on {host.name}")
    return await keep_pods_running(run, names)


def _expect_vm(vm: ObservedVm, node: dict[str, Any]) -> None:
    expect(vm.is_running, f"VM {vm.vm_id} does not run")
    expect_equal(vm.pending, {}, f"changes of VM {vm.vm_id} that wait for a restart")
    expect_equal(vm.unused_drives, {}, f"unused disks of VM {vm.vm_id}")
    actual = {"name": vm.name, "cores": vm.cores, "memory": vm.memory, "diskSize": vm.drives[_SYSTEM_DISK].size}
    expect_equal(actual, {key: node[key] for key in actual}, f"settings of VM {vm.vm_id}")


async def _vm_uuids(run: Run) -> dict[str, str]:
    """Return the UUIDs of the VMs that exist."""
    host = Host(run.settings)
    guests = (await host.inventory()).guests
    return {node: (await host.vm(node)).uuid for node, vm_id in host.vm_ids.items() if vm_id in guests}


STEPS = name_steps(
    *(first_up, add_worker, change_memory, grow_disk, upgrade_talos, replace_worker, destroy_first_cluster),
    *(failed_pull, corrected_pull, destroy),
)
