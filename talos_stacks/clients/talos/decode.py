"""Convert the protobuf messages of the Talos API to the types in ``models``."""

import contextlib
import io
import zlib
from collections.abc import Callable, Iterable, Mapping
from ipaddress import ip_address
from typing import Any
lazy import tarfile

import yaml
from google.protobuf.message import DecodeError
from google.protobuf.timestamp_pb2 import Timestamp
lazy from google.protobuf.json_format import MessageToDict

from talos_stacks.clients.talos.machine_config import API_SERVER, CONTROLLER_MANAGER, KUBELET, SCHEDULER, Component
from talos_stacks.core.machine_identity import MachineIdentity
from talos_stacks.core.trees import find_value
lazy from talos_stacks.clients.talos import models
lazy from talos_stacks.clients.talos.gen import (
    cosi_pb2,
    kubernetes_pb2,
    lifecycle_pb2,
    machine_pb2,
    resources_pb2,
    storage_pb2,
)

_TextLoader: Any = getattr(yaml, "CBaseLoader", yaml.BaseLoader)  # Every value stays a string.
_MAX_KUBECONFIG = 1 << 20  # bytes
_LAST_LINES = 3
_ERROR = "Error: "
_RUNNING = "CONTAINER_RUNNING"
_IMAGES: Mapping[Component, Callable[[bytes], str]] = {
    API_SERVER: lambda spec: resources_pb2.APIServerConfigSpec.FromString(spec).image,
    CONTROLLER_MANAGER: lambda spec: resources_pb2.ControllerManagerConfigSpec.FromString(spec).image,
    SCHEDULER: lambda spec: resources_pb2.SchedulerConfigSpec.FromString(spec).image,
    KUBELET: lambda spec: resources_pb2.KubeletSpecSpec.FromString(spec).image,
}


def version(message: machine_pb2.Version) -> models.Version:
    return models.Version(
        tag=message.version.tag,
        arch=message.version.arch,
        platform=message.platform.name,
        mode=message.platform.mode,
        rbac=message.features.rbac,
    )


def version_resource(spec: bytes) -> models.Version | None:
    """Return the version in a Version resource, which has only the tag; None if the bytes hold no tag."""
    try:
        tag = resources_pb2.VersionSpec.FromString(spec).version
    except DecodeError:
        return None
    return models.Version(tag=tag, arch="", platform="", mode="", rbac=False) if tag else None


def stored_kubeconfig(spec: bytes) -> str | None:
    """Return the admin kubeconfig in a KubernetesSecrets resource; None if the bytes hold none."""
    try:
        return kubernetes_pb2.KubernetesCertsSpec.FromString(spec).admin_kubeconfig or None
    except DecodeError:
        return None


def applied(message: machine_pb2.ApplyConfiguration) -> models.ApplyResult:
    """Convert the result of ApplyConfiguration. An unknown mode becomes AUTO."""
    known = {mode.value for mode in models.ApplyMode}
    mode = models.ApplyMode(message.mode) if message.mode in known else models.ApplyMode.AUTO
    return models.ApplyResult(mode=mode, details=message.mode_details, warnings=tuple(message.warnings))


def service(message: machine_pb2.ServiceInfo) -> models.Service:
    """Convert a ServiceInfo message, keeping its latest status message."""
    events = message.events.events
    starts = [index for index, event in enumerate(events) if event.state == "Starting"]
    return models.Service(
        id=message.id,
        state=message.state,
        healthy=None if message.health.unknown or not message.HasField("health") else message.health.healthy,
        message=_service_message(message),
        started=_seconds(events[starts[-1]].ts) if starts else 0.0,
        has_crashed=any("going to restart" in event.msg for event in events[starts[-1] if starts else 0 :]),
    )


def _service_message(message: machine_pb2.ServiceInfo) -> str:
    """Return the failed health check of a running service, and otherwise the last event without its log line.

    The health message of a service that has crashed or is starting is only "service not running" or "Unknown".
    """
    events, health = message.events.events, message.health
    is_failing = message.state == "Running" and not (health.healthy or health.unknown)
    if not events or (is_failing and health.last_message):
        return health.last_message
    return events[-1].msg.partition(" (last log ")[0]


def resource(message: cosi_pb2.Resource) -> models.Resource:
    """Convert a COSI resource. Until its first update, ``updated`` can be older than ``created``."""
    metadata = message.metadata
    changed = _seconds(metadata.created if metadata.version == "1" else metadata.updated)
    return models.Resource(metadata.id, metadata.version, changed, message.spec.proto_spec)


def containers(messages: Iterable[machine_pb2.ContainerInfo]) -> tuple[models.Container, ...]:
    """Return the containers of pods, without their sandboxes."""
    return tuple(
        models.Container(
            info.pod_id, info.name, info.id.rpartition(":")[2], info.image, info.status == _RUNNING, info.pid
        )
        for info in messages
        if info.id != info.pod_id
    )


def _seconds(time: Timestamp) -> float:
    return time.seconds + time.nanos / 1e9


def cluster_member(spec: bytes) -> models.ClusterMember | None:
    """Return a node from the spec of a discovery Member resource, or None if the spec cannot be read."""
    try:
        member = resources_pb2.MemberSpec.FromString(spec)
        addresses = tuple(str(ip_address(address.ip)) for address in member.addresses)
    except DecodeError, ValueError:
        return None
    is_control_plane = member.machine_type in {resources_pb2.INIT, resources_pb2.CONTROL_PLANE}
    return models.ClusterMember(member.hostname, addresses, is_control_plane)


def cluster_name(spec: bytes) -> str | None:
    """Return the name in the spec of a cluster Info resource, or None if the spec cannot be read."""
    try:
        return resources_pb2.InfoSpec.FromString(spec).cluster_name
    except DecodeError:
        return None


def machine_identity(configuration: str) -> MachineIdentity:
    """Return the identity in a machine config. Only its fields are read, so the config may be of any Talos release."""
    documents: dict[str, Any] = {}
    for document in yaml.load_all(configuration, _TextLoader):
        if isinstance(document, dict):
            documents[document.get("kind", "")] = document
    if "" not in documents:
        return MachineIdentity()
    cluster = _text(documents, "KubeClusterConfig", "clusterName") or _text(documents, "", "cluster", "clusterName")
    hostname = _text(documents, "HostnameConfig", "hostname") or _text(documents, "", "machine", "network", "hostname")
    is_control_plane = _text(documents, "", "machine", "type") in ("controlplane", "init")
    return MachineIdentity(cluster, hostname, "controlplane" if is_control_plane else "worker")


def _text(tree: Any, *path: str) -> str:
    value = find_value(tree, *path)
    return value if isinstance(value, str) and value not in ("null", "~") else ""


def etcd_member(message: machine_pb2.EtcdMember) -> models.EtcdMember:
    return models.EtcdMember(
        id=message.id,
        hostname=message.hostname,
        peer_urls=tuple(message.peer_urls),
        client_urls=tuple(message.client_urls),
        is_learner=message.is_learner,
    )


def etcd_status(message: machine_pb2.EtcdMemberStatus) -> models.EtcdStatus:
    return models.EtcdStatus(
        member_id=message.member_id,
        leader=message.leader,
        raft_index=message.raft_index,
        raft_term=message.raft_term,
        raft_applied_index=message.raft_applied_index,
        db_size=message.db_size,
        db_size_in_use=message.db_size_in_use,
        is_learner=message.is_learner,
        errors=tuple(message.errors),
        version=message.protocol_version,
        storage_version=message.storage_version,
    )


def etcd_alarms(messages: Iterable[machine_pb2.EtcdMemberAlarm]) -> tuple[models.EtcdAlarm, ...]:
    """Return the active alarms."""
    names = {number: name for name, number in machine_pb2.EtcdMemberAlarm.AlarmType.items()}
    return tuple(
        models.EtcdAlarm(alarm.member_id, names.get(alarm.alarm, str(alarm.alarm)))
        for alarm in messages
        if alarm.alarm != machine_pb2.EtcdMemberAlarm.NONE
    )


def disk(message: storage_pb2.Disk) -> models.Disk:
    return models.Disk(
        device_name=message.device_name,
        size=message.size,
        model=message.model,
        serial=message.serial,
        wwid=message.wwid,
        bus_path=message.bus_path,
        system_disk=message.system_disk,
        readonly=message.readonly or message.type == storage_pb2.Disk.CD,  # Talos reports a CD-ROM as writable
    )


def etcd_membership(spec: bytes) -> models.EtcdMembership | None:
    """Decode an EtcdMembershipStatus spec; None if it is invalid. A phase from a newer Talos becomes UNKNOWN."""
    try:
        message = resources_pb2.EtcdMembershipStatusSpec.FromString(spec)
    except DecodeError:
        return None
    known = {phase.value for phase in models.MembershipPhase}
    phase = models.MembershipPhase(message.phase) if message.phase in known else models.MembershipPhase.UNKNOWN
    return models.EtcdMembership(phase, message.member_id, message.error)


def machine_status(spec: bytes) -> models.MachineStatus | None:
    """Decode a MachineStatus spec; None if it is invalid. A stage from a newer Talos becomes UNKNOWN."""
    try:
        message = resources_pb2.MachineStatusSpec.FromString(spec)
    except DecodeError:
        return None
    known = {stage.value for stage in models.Stage}
    return models.MachineStatus(
        stage=models.Stage(message.stage) if message.stage in known else models.Stage.UNKNOWN,
        ready=message.status.ready,
        unmet=tuple((condition.name, condition.reason) for condition in message.status.unmet_conditions),
    )


def time_status(spec: bytes) -> bool | None:
    """Return whether time is synchronized or sync is disabled; None if the spec is invalid."""
    try:
        message = resources_pb2.TimeStatusSpec.FromString(spec)
    except DecodeError:
        return None
    return message.synced or message.sync_disabled


def machine_configuration(spec: bytes) -> str | None:
    """Return the YAML in a MachineConfig spec; None if it is empty or invalid."""
    try:
        return resources_pb2.MachineConfigSpec.FromString(spec).yaml_marshalled.decode() or None
    except DecodeError, UnicodeDecodeError:
        return None


def passes_kernel_arguments(configuration: str) -> bool:
    """Return whether a machine config has extra kernel arguments for the bootloader. Only GRUB uses them."""
    if "extraKernelArgs" not in configuration:  # the common case, which needs no slow parse
        return False
    try:
        documents = [doc for doc in yaml.safe_load_all(configuration) if isinstance(doc, dict) and "kind" not in doc]
        install = (documents[0].get("machine") or {}).get("install") or {} if documents else {}
    except yaml.YAMLError, AttributeError:
        return False
    return bool(install.get("extraKernelArgs")) and not install.get("grubUseUKICmdline")


def installs_unattended(configuration: str) -> bool:
    """Return whether a machine config has an UnattendedInstallConfig, which replaces Talos's install sequence."""
    documents = yaml.load_all(configuration, _TextLoader)
    return any(_text(document, "kind") == "UnattendedInstallConfig" for document in documents)


def kubeconfig(archive: bytes) -> str | None:
    """Return the kubeconfig in a tar.gz, or None if that is not its first member.

    Talos never closes the tar, so it has no padding and no end blocks: nothing after the first member can be read.
    """
    try:
        with tarfile.open(fileobj=io.BytesIO(archive), mode="r|gz") as tar:
            member = tar.next()
            if member is None or member.name != "kubeconfig" or member.size > _MAX_KUBECONFIG:
                return None
            file = tar.extractfile(member)
            return file.read().decode() if file else None
    except tarfile.TarError, OSError, EOFError, UnicodeDecodeError, zlib.error:
        return None


def volume_location(spec: bytes) -> str | None:
    """Return a volume's block device: empty for a directory, None if the status cannot be decoded."""
    try:
        return resources_pb2.VolumeStatusSpec.FromString(spec).location
    except DecodeError:
        return None


def layers(specs: Iterable[bytes]) -> dict[str, str]:
    """Return the version of each image layer by name. The layers are the extensions, and ``schematic`` with its ID."""
    return {layer.name: layer.version for layer in _layer_metadata(specs)}


def layer_details(specs: Iterable[bytes]) -> dict[str, str]:
    """Return the free text of each image layer by name. That of ``schematic`` is the schematic as YAML."""
    return {layer.name: layer.extra_info for layer in _layer_metadata(specs)}


def _layer_metadata(specs: Iterable[bytes]) -> list[resources_pb2.ExtensionStatusSpec.Metadata]:
    metadata = []
    for spec in specs:
        with contextlib.suppress(DecodeError):
            metadata.append(resources_pb2.ExtensionStatusSpec.FromString(spec).metadata)
    return metadata


def installed(progress: Iterable[lifecycle_pb2.LifecycleServiceInstallProgress]) -> models.InstallResult:
    """Return the installer's exit code, and its error or else its last lines of output.

    Talos streams the output in chunks that can end inside a line. The installer prints its usage after the error.
    """
    output, code = "", None
    for part in progress:
        if part.WhichOneof("response") == "exit_code":
            code = part.exit_code
        output += part.message
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    errors = [line.removeprefix(_ERROR) for line in lines if line.startswith(_ERROR)]
    return models.InstallResult(code, tuple((errors or lines)[-_LAST_LINES:]))


def component_image(component: Component, spec: bytes) -> str | None:
    """Return the image in the spec of a Kubernetes component; None if it is empty or invalid."""
    try:
        return _IMAGES[component](spec) or None
    except DecodeError:
        return None


def manifest(spec: bytes) -> list[dict[str, Any]] | None:
    """Return the objects in a Manifest spec; None if it is invalid."""
    try:
        items = resources_pb2.ManifestSpec.FromString(spec).items
    except DecodeError:
        return None
    return [_restore_ints(MessageToDict(item.object)) for item in items]


def _restore_ints(value: Any) -> Any:
    """Convert whole floats back to ints, because a protobuf Struct has only floats."""
    match value:
        case dict():
            return {key: _restore_ints(item) for key, item in value.items()}
        case list():
            return [_restore_ints(item) for item in value]
        case float() if value.is_integer():
            return int(value)
    return value
