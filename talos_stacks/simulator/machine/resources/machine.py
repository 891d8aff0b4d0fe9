"""The machine resources that clients read: configuration, type, status, extensions and cluster members."""

import json
from collections.abc import Iterator

from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.image_factory.images import extensions_in
from talos_stacks.simulator.machine.context import is_synchronized
from talos_stacks.simulator.machine.resources import base
from talos_stacks.simulator.machine.resources.base import Item, ResourceContext, ResourceType
from talos_stacks.simulator.machine.resources.etcd import ETCD
from talos_stacks.simulator.machine.resources.hardware import BLOCK, NETWORK, SYSTEM
from talos_stacks.simulator.machine.resources.kubernetes import KUBERNETES
from talos_stacks.simulator.machine.services import status

_MACHINE_TYPES = {"controlplane": specs.CONTROL_PLANE, "worker": specs.WORKER}


def _services(session: ResourceContext) -> Iterator[Item]:
    """Yield the running services. The resource of a stopped service is deleted until it starts again."""
    for service in status.services(session):
        if service.state == "Running":
            unknown = service.healthy is None
            yaml_spec = {"running": True, "healthy": bool(service.healthy), "unknown": unknown}
            yield Item(
                service.id, base.message((1, True), (2, bool(service.healthy)), (3, unknown)), json.dumps(yaml_spec)
            )


def _cmdline(session: ResourceContext) -> Iterator[Item]:
    line = " ".join(session.entry.cmdline)
    yield Item("cmdline", base.message((1, line)), json.dumps({"cmdline": line}))


def _vips(session: ResourceContext) -> Iterator[Item]:
    """Yield an AddressSpec for each VIP that the machine holds. Other addresses are not simulated."""
    for vip in session.vips:
        if vip.held:
            address = f"{vip.ip}/{128 if ':' in vip.ip else 32}"
            yield Item(f"vip/eth0/eth0/{address}", base.message((2, "eth0")), json.dumps({"address": address}))


def _machine_config(session: ResourceContext) -> Iterator[Item]:
    if session.configured and session.text is not None:
        proto = specs.MachineConfigSpec(yaml_marshalled=session.text.encode()).SerializeToString()
        yield Item("v1alpha1", proto, json.dumps(session.text))
    if (stored := session.machine.disk.configuration) is not None:
        proto = specs.MachineConfigSpec(yaml_marshalled=stored.encode()).SerializeToString()
        yield Item("persistent", proto, json.dumps(stored))


def _machine_type(session: ResourceContext) -> Iterator[Item]:
    if session.configured:
        spec = specs.MachineTypeSpec(machine_type=_MACHINE_TYPES[session.settings.role])
        yield Item("machine-type", spec.SerializeToString(), session.settings.role)


def _machine_status(session: ResourceContext) -> Iterator[Item]:
    stage = specs.MachineStage.Value(f"MACHINE_STAGE_{session.stage.upper()}")
    missing = status.unmet_conditions(session)
    readiness = specs.MachineStatusSpec.Status(ready=not missing)
    for name, reason in missing:
        readiness.unmet_conditions.add(name=name, reason=reason)
    spec = specs.MachineStatusSpec(stage=stage, status=readiness)
    yaml_spec = {
        "stage": session.stage,
        "status": {
            "ready": readiness.ready,
            "unmetConditions": [{"name": name, "reason": reason} for name, reason in missing],
        },
    }
    yield Item("machine", spec.SerializeToString(), json.dumps(yaml_spec))


def _time_status(session: ResourceContext) -> Iterator[Item]:
    synced = is_synchronized(session)
    spec = specs.TimeStatusSpec(synced=synced)
    yield Item("node", spec.SerializeToString(), json.dumps({"synced": synced, "epoch": 0, "syncDisabled": False}))


def _version(session: ResourceContext) -> Iterator[Item]:
    tag = session.entry.version
    yield Item("version", specs.VersionSpec(version=tag).SerializeToString(), json.dumps({"version": tag}))


def _cluster_info(session: ResourceContext) -> Iterator[Item]:
    """Talos copies both values from the active config (controllers/cluster/info.go)."""
    if session.configured:
        settings = session.settings
        spec = specs.InfoSpec(cluster_id=str(settings.cluster.get("id") or ""), cluster_name=settings.cluster_name)
        yaml_spec = {"clusterId": spec.cluster_id, "clusterName": spec.cluster_name}
        yield Item("current", spec.SerializeToString(), json.dumps(yaml_spec))


def _members(session: ResourceContext) -> Iterator[Item]:
    discovery = session.simulation.discovery
    for peer in session.peers() if session.configured else ():
        discovery.refresh(peer)
    for member in discovery.members(session.settings.cluster_key) if session.configured else ():
        spec = specs.MemberSpec(
            node_id=member.uuid,
            addresses=[specs.NetIP(ip=member.address.packed)],
            hostname=member.hostname,
            machine_type=_MACHINE_TYPES[member.role],
            operating_system=f"Talos ({member.version})",
        )
        yaml_spec: dict[str, object] = {
            "nodeId": member.uuid,
            "addresses": [str(member.address)],
            "hostname": member.hostname,
            "machineType": member.role,
            "operatingSystem": spec.operating_system,
        }
        if member.role == "controlplane":
            spec.control_plane.api_server_port = KUBERNETES_API_PORT
            yaml_spec["controlPlane"] = {"port": KUBERNETES_API_PORT}
        yield Item(member.hostname, spec.SerializeToString(), json.dumps(yaml_spec))


def _extensions(session: ResourceContext) -> Iterator[Item]:
    """Yield the extensions of the running image. The schematic is listed as a virtual extension."""
    entry = session.entry
    if not entry.schematic:
        return
    text = session.schematic
    for number, name in enumerate(extensions_in(text)):
        short = name.rpartition("/")[2]
        yield _extension(number, short, entry.version, f"{short}.sqsh", "")
    yield _extension(900, "schematic", entry.schematic, "schematic", text)


def _extension(number: int, name: str, version: str, image: str, extra: str) -> Item:
    metadata = base.message((1, name), (2, version), (3, "Image Factory" if extra else ""), (6, extra))
    proto = base.message((1, f"{number:03d}.{image}"), (2, metadata))
    yaml_spec = {"image": f"{number:03d}.{image}", "metadata": {"name": name, "version": version, "extraInfo": extra}}
    return Item(str(number), proto, json.dumps(yaml_spec))


def _booted_entry(session: ResourceContext) -> Iterator[Item]:
    if label := session.entry.label:
        yield Item("bootedentry", base.message((1, f"{label}.efi")), json.dumps({"bootedEntry": f"{label}.efi"}))


def _boot_id(session: ResourceContext) -> Iterator[Item]:
    yield Item("boot-id", base.message((1, session.boot_id)), json.dumps({"bootID": session.boot_id}))


_SERVICE_COLUMNS = (("Running", "{.running}"), ("Healthy", "{.healthy}"), ("Health Unknown", "{.unknown}"))
_STATUS_COLUMNS = (("Stage", "{.stage}"), ("Ready", "{.status.ready}"))
_EXTENSION_COLUMNS = (("Name", "{.metadata.name}"), ("Version", "{.metadata.version}"))
_MEMBER_COLUMNS = (
    *(("Hostname", "{.hostname}"), ("Machine Type", "{.machineType}")),
    *(("OS", "{.operatingSystem}"), ("Addresses", "{.addresses}")),
)

MACHINE_CONFIGS = ResourceType("MachineConfigs.config.talos.dev", "config", ("mc",), _machine_config, sensitive=True)
RESOURCE_TYPES: tuple[ResourceType, ...] = (
    MACHINE_CONFIGS,
    ResourceType("MachineTypes.config.talos.dev", "config", ("mt",), _machine_type, columns=(("Type", "{@}"),)),
    ResourceType("MachineStatuses.runtime.talos.dev", "runtime", ("ms",), _machine_status, columns=_STATUS_COLUMNS),
    ResourceType(
        "ExtensionStatuses.runtime.talos.dev", "runtime", ("extensions",), _extensions, columns=_EXTENSION_COLUMNS
    ),
    ResourceType("Versions.runtime.talos.dev", "runtime", (), _version, columns=(("Version", "{.version}"),)),
    ResourceType("BootedEntries.talos.dev", "runtime", (), _booted_entry),
    ResourceType("BootIDs.runtime.talos.dev", "runtime", (), _boot_id, since=14),
    ResourceType("TimeStatuses.v1alpha1.talos.dev", "runtime", (), _time_status, columns=(("Synced", "{.synced}"),)),
    ResourceType("Infos.cluster.talos.dev", "cluster", (), _cluster_info),
    ResourceType("Members.cluster.talos.dev", "cluster", ("member",), _members, columns=_MEMBER_COLUMNS),
    *SYSTEM,
    *BLOCK,
    *NETWORK,
    ResourceType("Services.v1alpha1.talos.dev", "runtime", ("svc",), _services, columns=_SERVICE_COLUMNS),
    *ETCD,
    ResourceType("KernelCmdlines.runtime.talos.dev", "runtime", ("cmdline",), _cmdline),
    ResourceType("AddressSpecs.net.talos.dev", "network-config", (), _vips),
    *KUBERNETES,
)
