"""One VM."""

from collections.abc import Mapping

import pulumi
import pulumi_proxmoxve as proxmoxve

from talos_stacks.findings import Path

from ..base import NodeArgs, NodeComponent, ProvisionedNode
from . import devices
from .platform import Platform
from .provider import settings_of, vm_of

OF_WHO_MADE_IT = (
    *("acpi", "amdSev", "audioDevice", "bootOrders", "cdrom", "description", "hookScriptFileId", "hotplug"),
    *("initialization", "keyboardLayout", "kvmArguments", "machine", "memory.floating", "nodeName", "numas"),
    *("operatingSystem", "protection", "rngs", "scsiHardware", "serialDevices", "smbios", "startup", "tabletDevice"),
    *("usbs", "vga", "virtiofs", "watchdog"),
    *(f"cpu.{name}" for name in ("affinity", "flags", "limit", "numa", "sockets", "units")),
    *(f"disks[0].{name}" for name in ("aio", "backup", "cache", "discard", "importFrom", "interface", "iothread")),
    *(f"disks[0].{name}" for name in ("replicate", "ssd")),
    *(f"efiDisk.{name}" for name in ("datastoreId", "preEnrolledKeys", "type")),
    *(f"networkDevices[0].{name}" for name in ("firewall", "model", "mtu", "queues", "rateLimit")),
)
"""What a stack file has no key for, or only for new VMs. One that is adopted keeps it."""

TIMEOUTS = ("timeoutCreate", "timeoutShutdownVm", "timeoutStartVm", "timeoutStopVm")
"""Inputs here, and no options. A new limit alone changes no VM."""

_KEYS: Mapping[str, Path] = {
    "agent": ("image",),
    "bios": ("bios",),
    "cpu.cores": ("cores",),
    "cpu.type": ("cpu",),
    "disks": ("volumes",),
    "disks.0.datastoreId": ("platform", "datastore"),
    "disks.0.size": ("diskSize",),
    "hostpcis": ("pci",),
    "memory.dedicated": ("memory",),
    "networkDevices": ("networkDevices",),
    "networkDevices.0.bridge": ("platform", "bridge"),
    "networkDevices.0.macAddress": ("mac",),
    "networkDevices.0.vlanId": ("platform", "vlan"),
    "tpmState": ("tpm",),
}
"""Where the stack file says what a VM has."""
_UNNOTICED = frozenset({"name", "onBoot", "poolId", "stopOnDestroy", "tags"})
"""What changes without the machine."""


class Node(NodeComponent):
    """Owns one VM. Its host, boot image and cloud-init drive matter at creation only: later changes never replace it.

    One that is adopted is imported by its id, and refuses whatever would change it: docs/adr/0057.

    What does replace a VM, such as another VM id, takes the old one away first, since both have one address; before
    that the machine leaves the cluster. It registers no outputs, as it has none: docs/adr/0008.
    """

    def __init__(self, name: str, args: NodeArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        """Make the VM and start it."""
        super().__init__("talos-stacks:proxmox:Node", name, None, opts)
        platform: Platform = args.platform
        node, settings = vm_of(args.node), settings_of(args.topology)
        self._child = pulumi.ResourceOptions(parent=self, provider=platform.provider)
        existing = f"{settings.host_of(node)}/{node.vm_id}" if node.adopt else None
        gates = args.gates
        if node.adopt:
            gates = args.adoption.gates(name, args.topology.place_of(node), _KEYS, _UNNOTICED, gates)
        agent = args.topology.image_of(node).has("qemu-guest-agent")
        patience = args.topology.rollout.timeout
        vm = proxmoxve.VmLegacy(
            name,
            name=name,
            node_name=settings.host_of(node),
            vm_id=node.vm_id,
            pool_id=platform.pool.pool_id,
            tags=sorted(["talos", args.topology.name, node.role]),
            machine="q35",
            bios=node.bios,
            efi_disk=devices.efi_disk(node, settings),
            tpm_state=devices.tpm(node, settings),
            operating_system=proxmoxve.VmLegacyOperatingSystemArgs(type="l26"),
            cpu=proxmoxve.VmLegacyCpuArgs(cores=node.cores, type=settings.cpu_of(node)),
            # Nothing floats: Talos does not take part in ballooning.
            memory=proxmoxve.VmLegacyMemoryArgs(dedicated=node.memory, floating=0),
            scsi_hardware="virtio-scsi-single",
            disks=[devices.system_disk(node, settings, platform), *devices.data_disks(node, settings)],
            boot_orders=["scsi0"],
            network_devices=devices.network_devices(node, settings),
            initialization=None if settings.dhcp else devices.cloud_init(args.topology, node, settings),
            hostpcis=[devices.pci(each) for each in node.pci],
            # Each wait for an agent that the image does not have lasts minutes; such a VM is stopped, not shut down.
            agent=proxmoxve.VmLegacyAgentArgs(enabled=agent),
            stop_on_destroy=not agent,
            on_boot=True,
            started=True,
            timeout_create=patience,
            timeout_shutdown_vm=patience,
            timeout_start_vm=patience,
            timeout_stop_vm=patience,
            opts=self._with(
                args.adoption.options("VmLegacy", name, existing),
                ignore_changes=[*OF_WHO_MADE_IT, *TIMEOUTS],
                # What is installed starts with the firmware that it was installed with.
                replace_on_changes=[] if node.adopt else ["bios"],
                hooks=gates,
                protect=args.protected or None,  # None inherits the option
                delete_before_replace=True,
                depends_on=args.providers,
            ),
        )
        self.provisioned = ProvisionedNode(name, str(node.address), resources=(vm,), component=self)
