"""The COSI resources of a machine. Each function returns the specs of one type by ID."""

from google.protobuf.json_format import ParseDict

from talos_stacks.clients.talos.gen import kubernetes_pb2
from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.clients.talos.models import Stage
from tests.memory_cluster import etcd_spec

API_SERVER = "kube-apiserver"
CONTAINER_ID = "0a1b"
_EMPTY = (
    "AdmissionControlConfigs",
    "AuditPolicyConfigs",
    "AuthorizationConfigs",
    "BlockDevices",
    "ExtraManifestsConfigs",
    "KubeletConfigs",
    "KubeletSecrets",
    "KubernetesRootSecrets",
    "KubernetesSecrets",
    "Manifests",
    "Members",
    "StaticPodStatuses",
    "UnattendedInstallStatuses",
)


def _machine_statuses(machine):
    """Up to 1.14, the boot lasts until etcd has become healthy or has failed. A machine that goes down stays ready."""
    problems = [
        f"{name} not {'healthy' if state == 'Running' else 'running'}"
        for name, (state, healthy, _) in machine.service_states.items()
        if not (state == "Running" and healthy)
    ]
    needs_etcd = machine.is_control_plane and machine.stage is not Stage.MAINTENANCE
    if machine.manages_etcd and needs_etcd and "etcd" not in machine.service_states:
        problems.append("etcd not running")
    unmet = dict.fromkeys(machine.unmet, "") | ({"services": ", ".join(problems)} if problems else {})
    if machine.is_up and not machine.runs_kubelet:
        unmet["nodeReady"] = f'node "{machine.name}" is not ready'
    is_joining = machine.is_waiting_to_join or (
        machine.etcd_state == "Running" and machine.member and machine.member.is_learner
    )
    holds_boot = is_joining and not machine.manages_etcd
    stage = Stage.BOOTING if machine.stage is Stage.RUNNING and holds_boot else machine.stage
    conditions = [{"name": name, "reason": reason} for name, reason in unmet.items()]
    status = {"ready": not unmet, "unmet_conditions": conditions}
    return {"machine": specs.MachineStatusSpec(stage=stage.value, status=status)}


def _machine_configs(machine):
    if machine.stage is Stage.MAINTENANCE:
        return {}
    texts = {"v1alpha1": machine.active_config, "persistent": machine.staged_config or machine.active_config}
    return {name: specs.MachineConfigSpec(yaml_marshalled=text.encode()) for name, text in texts.items()}


def _extensions(machine):
    layer = specs.ExtensionStatusSpec(metadata={"name": "schematic", "version": machine.schematic})
    return {"0": layer} if machine.schematic else {}


def pod_versions(machine):
    """Return the annotations that Talos gives to the API server's pod."""
    versions = {"talos.dev/config-version": "1"}
    if machine.manages_etcd:
        versions["talos.dev/etcd-ca-fingerprint"] = etcd_spec.settings_in(machine.active_config).accepted_cas
    return versions


def _static_pods(machine):
    containers = [{"image": machine.image_of(API_SERVER)}]
    pod = {"metadata": {"annotations": pod_versions(machine)}, "spec": {"containers": containers}}
    return {API_SERVER: ParseDict({"pod": pod}, kubernetes_pb2.StaticPodSpec())} if machine.is_control_plane else {}


def _pod_config(name, kind):
    def read(machine):
        return {name: kind(image=machine.image_of(name))} if machine.is_control_plane and machine.is_up else {}

    return read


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
    "APIServerConfigs": _pod_config(API_SERVER, specs.APIServerConfigSpec),
    "ControllerManagerConfigs": _pod_config("kube-controller-manager", specs.ControllerManagerConfigSpec),
    "DiscoveredVolumes": _discovered_volumes,
    "Disks": _disks,
    "EtcdMembershipStatuses": etcd_spec.membership_statuses,
    "EtcdServiceSpecs": etcd_spec.service_specs,
    "EtcdSpecs": etcd_spec.etcd_specs,
    "ExtensionStatuses": _extensions,
    "Infos": lambda machine: {"current": specs.InfoSpec(cluster_name=machine.cluster_name)},
    "KubeletSpecs": lambda machine: {"kubelet": specs.KubeletSpecSpec(image=machine.image_of("kubelet"))},
    "MachineConfigs": _machine_configs,
    "MachineStatuses": _machine_statuses,
    "Nodenames": lambda machine: {"nodename": kubernetes_pb2.NodenameSpec(nodename=machine.hostname)},
    "PKIStatuses": etcd_spec.pki_statuses,
    "SecretStatuses": etcd_spec.secret_statuses,
    "SchedulerConfigs": _pod_config("kube-scheduler", specs.SchedulerConfigSpec),
    "StaticPods": _static_pods,
    "SystemDisks": _system_disks,
    "TimeStatuses": lambda _: {"node": specs.TimeStatusSpec(synced=True)},
    "Versions": lambda machine: {"version": specs.VersionSpec(version=machine.version)},
    "VolumeStatuses": _volumes,
}
