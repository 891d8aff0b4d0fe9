"""The Talos calls apart from etcd's. A handler returns the fields of its response, or a list of them for a stream."""

import re
import time

from talos_stacks.clients.talos import ApplyMode, Code
from talos_stacks.clients.talos.models import Stage, WipeMode
from tests.memory_cluster.credentials import kubeconfig_archive
from tests.memory_cluster.defects import is_affected
from tests.memory_cluster.errors import RpcError, missing_resource
from tests.memory_cluster.resources import API_SERVER, CONTAINER_ID


def _services(machine, _):
    listed = []
    for name, (state, healthy, message) in machine.service_states.items():
        health = {"healthy": bool(healthy), "unknown": healthy is None}
        if healthy is False:
            health["last_message"] = message if state == "Running" else "service not running"
        if state == "Running" and healthy is not None:
            message = message if healthy else f"Health check failed: {message}"
        listed.append(
            {"id": name, "state": state, "health": health, "events": {"events": [{"state": state, "msg": message}]}}
        )
    return {"services": listed}


def _version(machine, _):
    return {
        "version": {"tag": machine.version, "os": "linux", "arch": "amd64"},
        "platform": {"name": machine.platform, "mode": "metal" if machine.platform == "metal" else "cloud"},
        "features": None if machine.stage is Stage.MAINTENANCE else {"rbac": True},
    }


def _read(machine, request):
    files = {
        "/proc/sys/kernel/random/boot_id": machine.boot_id.encode(),
        "/proc/stat": b"btime %d" % (time.time() - 600),
        "/proc/uptime": b"600.0 1.0",
    }
    if machine.member:
        files["/var/lib/etcd/member/snap/db"] = machine.cluster.etcd.snapshot
    files |= machine.files
    if request.path == "/var" or any(path.startswith(f"{request.path}/") for path in files):
        raise RpcError(Code.UNKNOWN, "path must be a regular file")
    if request.path not in files:
        raise RpcError(Code.NOT_FOUND, f"stat {request.path}: no such file or directory")
    return [{"bytes": files[request.path]}]


def _containers(machine, _):
    pod = f"kube-system/{API_SERVER}-{machine.name}"
    info = {"id": f"{pod}:{API_SERVER}:{CONTAINER_ID}", "pod_id": pod, "name": API_SERVER}
    static = [info | {"status": "CONTAINER_RUNNING"}] if machine.is_control_plane else []
    return {"containers": [*static, *machine.cluster.workloads.containers(machine)]}


def _disks(machine, _):
    disks = [
        {"device_name": f"/dev/{disk.name}", "serial": disk.serial, "size": disk.size, "system_disk": disk.is_system}
        for disk in machine.disks
    ]
    return {"disks": disks}


def _pull_image(machine, image):
    if is_affected(machine, machine.cluster.defects.registry):
        raise RpcError(Code.UNKNOWN, f'error pulling image: failed to pull image "{image}": 401 Unauthorized')
    if image.rpartition(":")[2] in machine.cluster.missing_tags:
        reason = f'failed to pull image "{image}": failed to resolve reference "{image}": {image}: not found'
        raise RpcError(Code.NOT_FOUND, f"error pulling image: {reason}")
    machine.images.add(image)


def _pull(machine, request):
    _pull_image(machine, request.image_ref)
    return [{"name": request.image_ref}]


def _install(machine, request):
    image = request.source.image_name
    if not image:
        raise RpcError(Code.INVALID_ARGUMENT, "installer image name is required")
    if image not in machine.images:
        reason = f'installer image "{image}" not found in containerd store: image "{image}": not found'
        raise RpcError(Code.INTERNAL, f"upgrade failed: {reason}")
    if machine.installer_exit_code == 0:
        machine.installed = image
    return [{"progress": {"exit_code": machine.installer_exit_code}}]


def _upgrade(machine, request):
    _pull_image(machine, request.image)
    machine.go_down(Stage.UPGRADING)
    machine.installed = request.image


def _rollback(machine, _):
    """Talos flips the default boot entry at each call, even while it is going down."""
    if not (machine.fallback or machine.installed):
        raise RpcError(Code.UNKNOWN, "previous UKI not found")
    machine.is_flipped = not machine.is_flipped
    if not machine.stage.is_going_down:
        machine.go_down()


def _effective_mode(machine, mode):
    if not (machine.stage is Stage.MAINTENANCE and machine.is_before_1_13):
        return ApplyMode.NO_REBOOT if mode is ApplyMode.AUTO else mode
    if mode in (ApplyMode.NO_REBOOT, ApplyMode.STAGED):
        name = mode.name.lower().replace("_", "-")
        raise RpcError(Code.UNIMPLEMENTED, f"apply configuration --mode='{name}' is not supported in maintenance mode")
    return ApplyMode.REBOOT


def _apply(machine, request):
    mode = _effective_mode(machine, ApplyMode(request.mode)).value
    machine.applies += 1
    if request.dry_run:
        return {"mode": mode}
    if request.mode == ApplyMode.STAGED.value:
        machine.staged_config = request.data.decode()
    elif request.mode == ApplyMode.TRY.value:
        machine.try_config(request.data.decode(), request.try_mode_timeout.seconds or 60)
    else:
        machine.activate(request.data.decode())
        machine.staged_config = ""
    if machine.stage is Stage.MAINTENANCE:
        machine.start_boot()
    elif request.mode == ApplyMode.REBOOT.value:
        machine.go_down()
    return {"mode": mode}


def _check_reset(machine, request):
    volumes = re.findall(r"kind: VolumeConfig,?\s+name: (\w+)", machine.active_config)
    for label in (partition.label for partition in request.system_partitions_to_wipe):
        if label not in ("META", "STATE", "EPHEMERAL", *volumes):
            reason = missing_resource("VolumeStatuses.block.talos.dev", "runtime", label)
            raise RpcError(Code.UNKNOWN, f'failed to get volume status with label "{label}": {reason}')
    for path in request.user_disks_to_wipe:
        if path not in [f"/dev/{disk.name}" for disk in machine.disks]:
            raise RpcError(Code.UNKNOWN, f"reset user disk failed: device {path} wasn't found")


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
            machine.interrupted_learner = 0
        if "STATE" in labels:
            machine.stage = Stage.MAINTENANCE

    _check_reset(machine, request)
    if machine.aborted_resets:
        machine.aborted_resets -= 1
        machine.go_down(Stage.RESETTING)
    else:
        machine.go_down(Stage.RESETTING, reboot=request.reboot, effect=erase)


def _wipe_devices(machine, request):
    for disk in machine.disks:
        if disk.name in [device.device for device in request.devices]:
            disk.filesystem = ""


def _restart_service(machine, request):
    if request.id == "kubelet":
        machine.release_vip()
        machine.cluster.kubernetes.register(machine)


QUERIES = {
    "Containers": _containers,
    "Disks": _disks,
    "Dmesg": lambda machine, _: [{"bytes": f"{line}\n".encode()} for line in machine.kernel_log],
    "Hostname": lambda machine, _: {"hostname": machine.hostname},
    "ImageList": lambda machine, _: [{"name": image} for image in sorted({*machine.images, *machine.service_images})],
    "ImagePull": lambda machine, request: _pull_image(machine, request.reference),
    "Kubeconfig": lambda *_: [{"bytes": kubeconfig_archive()}],
    "Logs": lambda *_: [],
    "Pull": _pull,
    "Read": _read,
    "ServiceList": _services,
    "Version": _version,
}
CHANGES = {
    "ApplyConfiguration": _apply,
    "BlockDeviceWipe": _wipe_devices,
    "Install": _install,
    "Reboot": lambda machine, _: None if machine.stage is Stage.REBOOTING else machine.go_down(),
    "Reset": _reset,
    "Rollback": _rollback,
    "ServiceRestart": _restart_service,
    "Shutdown": lambda machine, _: machine.go_down(Stage.SHUTTING_DOWN, reboot=False),
    "Upgrade": _upgrade,
}
