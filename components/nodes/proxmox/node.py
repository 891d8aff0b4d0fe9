"""One Proxmox VE virtual machine."""

from collections.abc import Sequence

import pulumi
import pulumi_proxmoxve as proxmoxve

from talos_stacks.core import tokens
from talos_stacks.topology.platforms.proxmox.settings import vm_tags

from ...runtime.sdk import is_dry_run
from ..base import NodeArgs, NodeComponent, ProvisionedNode, ReplacementRejected
from . import devices
from .devices import input_keys
from .ignored import ignored_inputs
from .migrations import DEFAULT_MIGRATION_SECONDS, MIGRATION_INPUTS
from .platform import Platform
from .provider import settings_of, vm_of

_HARMLESS_INPUTS = frozenset({"description", "name", "onBoot", "poolId", "smbios.uuid", "stopOnDestroy", "tags"})
"""Inputs that can change without affecting the running VM."""


class Node(NodeComponent):
    """A VM. Its boot image and cloud-init drive apply only at creation, and another host migrates it.

    Only a move updates the drive's address, which Talos would otherwise keep beside that of its config.

    A VM with ``adopt`` is imported by its ID, and any change to it is rejected.

    A replacement, such as for another VM ID, removes the node from the cluster and deletes the old VM first, because
    both VMs have the same address.
    """

    def __init__(self, name: str, args: NodeArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(tokens.PROXMOX_NODE, name, None, opts)
        platform: Platform = args.platform
        node, settings = vm_of(args.node), settings_of(args.topology)
        self._child = pulumi.ResourceOptions(parent=self, provider=platform.provider)
        import_id = f"{settings.host_of(node)}/{node.vm_id}" if node.adopt else None
        deployed = platform.deployed.get(name)
        has_agent = args.topology.image_of(node).has("qemu-guest-agent")
        timeout = args.topology.rollout.timeout
        disks = [devices.system_disk(node, settings, platform), *devices.data_disks(node, settings, deployed)]
        gates = platform.returning_hosts.hooks(name, args.hooks)
        if node.adopt:
            keys = input_keys(node, disks)
            gates = args.importer.hooks(name, args.topology.place_of(node), keys, _HARMLESS_INPUTS, gates)
        has_unread_tpm = name in platform.unread_tpms
        moves_drives = name in platform.drive_moves
        ignored = list(
            ignored_inputs(
                node,
                settings,
                disks,
                deployed,
                has_agent=has_agent,
                has_unread_tpm=has_unread_tpm,
                is_moving=args.is_moving,
                moves_drives=moves_drives,
            )
        )
        smbios = platform.smbios.get(name)
        if smbios and smbios.is_managed:
            ignored.remove("smbios")
        if name in platform.raw_pci:
            ignored.append("hostpcis")
        migration = platform.migrations.planned.get(name)
        if not migration:
            ignored += MIGRATION_INPUTS
        args.importer.reject(platform.shared_vms.differences.get(name, ()))
        gates = platform.updates.hooks(name, gates)
        gates = platform.creation_queue.hooks(gates)
        tags = vm_tags(args.topology.name, node.role)
        if shared := platform.shared_vms.shared.get(name):
            ignored = ["disks", *(path for path in ignored if not path.startswith("disks["))]
            tags.update(shared.tags)
        cloud_init = None if settings.dhcp else devices.cloud_init(args.topology, node, settings, moves=moves_drives)
        dependencies: pulumi.Input[Sequence[pulumi.Resource]] = args.providers
        if name in platform.identities.replaced and not is_dry_run():
            dependencies = pulumi.Output.from_input(self._check_old_vm(name, args))
        vm = proxmoxve.VmLegacy(
            name,
            name=name,
            node_name=settings.host_of(node),
            migrate=True if migration else None,
            reboot=not migration.is_live if migration else None,  # see VmMigration
            timeout_migrate=max(timeout, DEFAULT_MIGRATION_SECONDS) if migration else None,
            vm_id=node.desired_vm_id(deployed.vm_id if deployed else None),
            pool_id=platform.pool.pool_id,
            tags=sorted(tags),
            machine="q35",
            bios=node.bios,
            efi_disk=devices.efi_disk(node, settings),
            tpm_state=devices.tpm(node, settings),
            operating_system=proxmoxve.VmLegacyOperatingSystemArgs(type="l26"),
            cpu=proxmoxve.VmLegacyCpuArgs(cores=node.cores, type=settings.cpu_of(node)),
            # Talos does not support memory ballooning.
            memory=proxmoxve.VmLegacyMemoryArgs(dedicated=node.memory, floating=0),
            scsi_hardware=settings.scsi_controller_of(node) or "virtio-scsi-single",
            disks=disks,
            # The bridge's default is the host's physical drive, which only a user with Sys.Console may attach.
            cdrom=proxmoxve.VmLegacyCdromArgs(file_id="none"),
            boot_orders=["scsi0"],
            network_devices=devices.network_devices(node, settings),
            initialization=cloud_init,
            smbios=smbios.inputs if smbios else None,
            hostpcis=[devices.pci(device) for device in node.pci],
            agent=devices.agent(has_agent, deployed),
            # The node has left the cluster by then, and the provider fails if a hung guest ignores a shutdown.
            stop_on_destroy=True,
            on_boot=settings.starts_on_boot(node),
            started=True,
            timeout_create=timeout,
            timeout_shutdown_vm=timeout,
            timeout_start_vm=timeout,
            timeout_stop_vm=timeout,
            opts=self._options(
                args.importer.options("VmLegacy", name, import_id),
                ignore_changes=ignored,
                # An installed system boots only with the firmware that it was installed with. The trigger follows the
                # stack file alone, so drift is corrected in place. A VM that has no trigger yet needs the input.
                replacement_trigger=None if node.adopt else node.bios,
                replace_on_changes=[] if node.adopt or (deployed and deployed.requested_bios) else ["bios"],
                hooks=gates,
                protect=args.protected or None,  # None inherits the option
                delete_before_replace=True,
                depends_on=dependencies,
            ),
        )
        outputs = platform.identities.outputs(name, vm.vm_id, settings.pool_of(args.topology.name))
        if migration:
            outputs |= platform.migrations.record.node_outputs(name, vm.node_name)
        if outputs:
            self.register_outputs({**platform.identities.stored_outputs(name), **outputs})
        self.provisioned = ProvisionedNode(name, str(node.address), resources=(vm,), component=self)

    async def _check_old_vm(self, name: str, args: NodeArgs) -> Sequence[pulumi.Resource]:
        """Return the new VM's dependencies once the old VM has been checked again. Raises ReplacementRejected.

        Pulumi removes the node and deletes the old VM as soon as the new one is registered, and runs no hook before
        that. The registration waits for the earlier nodes and for the boot image, which can take hours.
        """
        platform: Platform = args.platform
        await pulumi.Output.all(self.urn, platform.pool.urn, platform.image_id(args.node)).future()
        if obstacles := await platform.obstacles(name, None):
            raise ReplacementRejected("\n".join(f"{name} was not replaced, because it {line}" for line in obstacles))
        return list(args.providers)
