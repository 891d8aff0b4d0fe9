"""The Talos calls apart from etcd's. A handler returns the fields of its response, or a list of them for a stream."""

import time

from talos_stacks.clients.talos import ApplyMode, Code
from talos_stacks.clients.talos.models import Stage, WipeMode
from tests.memory_cluster.credentials import kubeconfig_archive
from tests.memory_cluster.errors import RpcError
from tests.memory_cluster.resources import API_SERVER, CONTAINER_ID


def _services(machine, _):
    services = {"kubelet": ("Running", True, "")}
    if machine.etcd_state:
        services["etcd"] = (machine.etcd_state, bool(machine.etcd_leader), "")
    listed = []
    for name, service in (services | machine.services).items():
        if service:
            state, healthy, message = service
            listed.append({"id": name, "state": state, "health": {"healthy": healthy, "last_message": message}})
    return {"services": listed}


def _read(machine, request):
    files = {
        "/proc/sys/kernel/random/boot_id": machine.boot_id.encode(),
        "/proc/stat": b"btime %d" % (time.time() - 600),
        "/proc/uptime": b"600.0 1.0",
    }
    if machine.member:
        files["/var/lib/etcd/member/snap/db"] = machine.cluster.etcd.snapshot
    files |= machine.files
    if request.path not in files:
        raise RpcError(Code.UNKNOWN, f"stat {request.path}: no such file or directory")
    return [{"bytes": files[request.path]}]


def _containers(machine, _):
    pod = f"kube-system/{API_SERVER}-{machine.name}"
    info = {"id": f"{pod}:{API_SERVER}:{CONTAINER_ID}", "pod_id": pod, "name": API_SERVER}
    return {"containers": [info | {"status": "CONTAINER_RUNNING"}] if machine.is_control_plane else []}


def _disks(machine, _):
    disks = [
        {"device_name": f"/dev/{disk.name}", "serial": disk.serial, "size": disk.size, "system_disk": disk.is_system}
        for disk in machine.disks
    ]
    return {"disks": disks}


def _pull(machine, request):
    machine.images.add(request.image_ref)
    return []


def _install(machine, request):
    image = request.source.image_name
    if not image:
        raise RpcError(Code.INVALID_ARGUMENT, "an installer image is required")
    if image not in machine.images:
        raise RpcError(Code.INTERNAL, f"installer image {image} not found in containerd store")
    if machine.installer_exit_code == 0:
        machine.installed = image
    return [{"progress": {"exit_code": machine.installer_exit_code}}]


def _upgrade(machine, request):
    machine.go_down(Stage.UPGRADING)
    machine.installed = request.image


def _apply(machine, request):
    if request.dry_run:
        return {"mode": request.mode}
    if request.mode == ApplyMode.STAGED.value:
        machine.staged_config = request.data.decode()
    else:
        machine.config = request.data.decode()
        machine.staged_config = ""
    if machine.stage is Stage.MAINTENANCE or request.mode == ApplyMode.REBOOT.value:
        machine.go_down()
    return {"mode": request.mode}


def _reset(machine, request):
    def erase():
        if request.graceful and machine.member in machine.cluster.etcd.members:
            machine.cluster.etcd.remove(machine.member.id)
        for disk in machine.disks:
            if f"/dev/{disk.name}" in request.user_disks_to_wipe and request.mode != WipeMode.SYSTEM_DISK.value:
                disk.filesystem = ""
        if request.mode == WipeMode.USER_DISKS.value:
            return
        labels = [partition.label for partition in request.system_partitions_to_wipe] or ["STATE", "EPHEMERAL"]
        if "EPHEMERAL" in labels:
            machine.member = None
        if "STATE" in labels:
            machine.stage = Stage.MAINTENANCE

    if machine.aborted_resets:
        machine.aborted_resets -= 1
        machine.go_down(Stage.RESETTING)
    else:
        machine.go_down(Stage.RESETTING, reboot=request.reboot, effect=erase)


def _restart_service(machine, request):
    if request.id == "kubelet":
        machine.release_vip()
        machine.cluster.kubernetes.register(machine)


QUERIES = {
    "Containers": _containers,
    "Disks": _disks,
    "Hostname": lambda machine, _: {"hostname": machine.hostname},
    "Kubeconfig": lambda *_: [{"bytes": kubeconfig_archive()}],
    "Logs": lambda *_: [],
    "Pull": _pull,
    "Read": _read,
    "ServiceList": _services,
    "Version": lambda machine, _: {"version": {"tag": machine.version, "arch": "amd64"}, "platform": {"name": "metal"}},
}
CHANGES = {
    "ApplyConfiguration": _apply,
    "Install": _install,
    "Reboot": lambda machine, _: machine.go_down(),
    "Reset": _reset,
    "ServiceRestart": _restart_service,
    "Shutdown": lambda machine, _: machine.go_down(Stage.SHUTTING_DOWN, reboot=False),
    "Upgrade": _upgrade,
}
