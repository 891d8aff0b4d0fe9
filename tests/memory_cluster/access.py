"""The calls that a machine rejects because of its role, its Talos version or maintenance mode."""

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.models import Stage
from tests.memory_cluster.errors import RpcError

_CONTROL_PLANE_CALLS = {
    "Bootstrap": "bootstrap",
    "EtcdAlarmDisarm": "etcd alarm disarm",
    "EtcdAlarmList": "etcd alarm list",
    "EtcdDefragment": "etcd defragment",
    "EtcdForfeitLeadership": "etcd forfeit leadership",
    "EtcdMemberList": "member list",
    "EtcdRecover": "etcd recover",
    "EtcdRemoveMemberByID": "etcd remove member",
    "EtcdSnapshot": "etcd snapshot",
    "EtcdStatus": "etcd status",
    "Kubeconfig": "kubeconfig",
}
_READER_CALLS = {
    *("ApplyConfiguration", "BlockDeviceWipe", "Containers", "Disks", "Hostname", "Logs", "ServiceList", "Version"),
    *("EtcdAlarmList", "EtcdMemberList", "EtcdStatus"),
}
_SENSITIVE = ("APIServerConfigs", "KubeletSpecs", "MachineConfigs")
_SENSITIVE_FROM_1_15 = (
    *("AdmissionControlConfigs", "ControllerManagerConfigs", "ExtraManifestsConfigs", "Manifests", "SchedulerConfigs"),
    "StaticPods",
)


def check_access(machine, service, name):
    """Raise the error with which Talos rejects a call, or a read of the resource type ``name``."""
    is_configured = machine.stage is not Stage.MAINTENANCE
    if service == "cosi.resource.State":
        if not is_configured and (name in _SENSITIVE or (machine.manages_etcd and name in _SENSITIVE_FROM_1_15)):
            raise RpcError(Code.PERMISSION_DENIED, "not authorized")
        if name in ("EtcdMembershipStatuses", "EtcdServiceSpecs") and not machine.manages_etcd:
            raise RpcError(Code.PERMISSION_DENIED, f'resource type "{name}.etcd.talos.dev" is not supported')
        return
    if machine.is_before_1_13 and name in ("Install", "Pull"):
        raise RpcError(Code.UNIMPLEMENTED, f"unknown service {service}")
    if not is_configured:
        _check_maintenance_call(machine, name)
    if name in _CONTROL_PLANE_CALLS and not (is_configured and machine.is_control_plane):
        if machine.is_before_1_13 and name == "Bootstrap":
            raise RpcError(Code.FAILED_PRECONDITION, "bootstrap can only be performed on a control plane node")
        raise RpcError(Code.UNIMPLEMENTED, f"{_CONTROL_PLANE_CALLS[name]} is only available on control plane nodes")


def _check_maintenance_call(machine, name):
    if not machine.is_before_1_13:
        if name not in _READER_CALLS:
            raise RpcError(Code.PERMISSION_DENIED, "not authorized")
    elif name in ("Reset", "Upgrade", "Version"):
        raise RpcError(Code.UNIMPLEMENTED, "API is not implemented in maintenance mode")
    elif name not in ("ApplyConfiguration", "BlockDeviceWipe", "Disks"):
        raise RpcError(Code.UNIMPLEMENTED, f"method {name} not implemented")
