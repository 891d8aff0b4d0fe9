"""The COSI resources of a machine. Each function returns the specs of one type by ID."""

from google.protobuf.json_format import ParseDict

from talos_stacks.clients.talos.gen import kubernetes_pb2
from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.clients.talos.models import Stage

API_SERVER = "kube-apiserver"
CONTAINER_ID = "0a1b"
POD_VERSIONS = {"talos.dev/config-version": "1"}
_IMAGE = "registry.k8s.io/kube-apiserver:v1.36.2"
_EMPTY = (
    "AdmissionControlConfigs",
    "AuditPolicyConfigs",
    "AuthorizationConfigs",
    "BlockDevices",
    "ControllerManagerConfigs",
    "KubeletConfigs",
    "KubeletSecrets",
    "KubeletSpecs",
    "KubernetesRootSecrets",
    "KubernetesSecrets",
    "Members",
    "SchedulerConfigs",
    "UnattendedInstallStatuses",
)


def _machine_statuses(machine):
    status = {"ready": not machine.unmet, "unmet_conditions": [{"name": name} for name in machine.unmet]}
    return {"machine": specs.MachineStatusSpec(stage=machine.stage.value, status=status)}


def _machine_configs(machine):
    if machine.stage is Stage.MAINTENANCE:
        return {}
    texts = {"v1alpha1": machine.active_config, "persistent": machine.staged_config or machine.active_config}
    return {name: specs.MachineConfigSpec(yaml_marshalled=text.encode()) for name, text in texts.items()}


def _extensions(machine):
    layer = specs.ExtensionStatusSpec(metadata={"name": "schematic", "version": machine.schematic})
    return {"0": layer} if machine.schematic else {}


def _static_pods(machine):
    pod = {"metadata": {"annotations": POD_VERSIONS}, "spec": {"containers": [{"image": _IMAGE}]}}
    return {API_SERVER: ParseDict({"pod": pod}, kubernetes_pb2.StaticPodSpec())} if machine.is_control_plane else {}


def _volumes(machine):
    return {
        label: specs.VolumeStatusSpec(phase="READY", location=f"{disk.dev_path}{number}", parent_location=disk.dev_path)
        for disk in _system_disks(machine).values()
        for label, number in (("STATE", 3), ("EPHEMERAL", 4))
    }


def _system_disks(machine):
    names = [disk.name for disk in machine.disks if disk.is_system]
    return {"system-disk": specs.SystemDiskSpec(disk_id=names[0], dev_path=f"/dev/{names[0]}")} if names else {}


def _disks(machine):
    return {
        disk.name: specs.DiskSpec(dev_path=f"/dev/{disk.name}", serial=disk.serial, size=disk.size, transport="sata")
        for disk in machine.disks
    }


def _discovered_volumes(machine):
    return {
        disk.name: specs.DiscoveredVolumeSpec(dev_path=f"/dev/{disk.name}", name=disk.filesystem, size=disk.size)
        for disk in machine.disks
    }


def _addresses(machine):
    return {"vip/eth0": specs.AddressStatusSpec()} if machine.cluster.vip == machine.name else {}


RESOURCES = {
    **dict.fromkeys(_EMPTY, lambda _: {}),
    "AddressSpecs": _addresses,
    "APIServerConfigs": lambda _: {API_SERVER: specs.APIServerConfigSpec(image=_IMAGE)},
    "DiscoveredVolumes": _discovered_volumes,
    "Disks": _disks,
    "ExtensionStatuses": _extensions,
    "Infos": lambda machine: {"current": specs.InfoSpec(cluster_name=machine.cluster_name)},
    "MachineConfigs": _machine_configs,
    "MachineStatuses": _machine_statuses,
    "Nodenames": lambda machine: {"nodename": kubernetes_pb2.NodenameSpec(nodename=machine.hostname)},
    "StaticPods": _static_pods,
    "SystemDisks": _system_disks,
    "TimeStatuses": lambda _: {"node": specs.TimeStatusSpec(synced=True)},
    "VolumeStatuses": _volumes,
}
