"""Ask Proxmox VE whether a VM can be created. A replacement deletes the old VM first, so it must be known before."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from itertools import chain
from typing import Any

import pulumi
import pulumi_proxmoxve as proxmoxve

from talos_stacks.findings import Finding, Path
from talos_stacks.topology import ProxmoxNode, Topology

from .deployed import DeployedVm
from .provider import settings_of, vm_of


class QueryError(Exception):
    """Proxmox VE did not answer a query."""


class Preflight:
    """Checks VM IDs and datastores with the provider's read-only functions."""

    def __init__(self, topology: Topology, vms: Mapping[str, DeployedVm], provider: pulumi.ProviderResource) -> None:
        self._topology, self._vms = topology, vms
        self._options = pulumi.InvokeOptions(provider=provider)

    def check(self) -> None:
        """Raise ``pulumi.RunError`` if a new or replaced VM cannot be created. Other updates send no query."""
        nodes = [vm_of(node) for node in self._topology.nodes]
        new = [node for node in nodes if node.name not in self._vms and not node.adopt]
        replaced = [node for node in nodes if node.name in self._vms and self._vms[node.name].is_replaced_by(node)]
        self._check([*new, *replaced], replaced)

    def hooks(self, node: ProxmoxNode) -> pulumi.ResourceHookBinding | None:
        """Return the hook that checks ``talos-stacks replace`` in its preview, if the new VM gets another host."""
        deployed = self._vms.get(node.name)
        if deployed is None or deployed.outputs.get("nodeName") == settings_of(self._topology).host_of(node):
            return None

        def check_in_preview(_: pulumi.ResourceHookArgs) -> None:
            if pulumi.runtime.is_dry_run():  # In an update, this hook runs after the old VM is deleted.
                self._check([], [node])

        options = pulumi.ResourceHookOptions(on_dry_run=True)
        hook = pulumi.ResourceHook(f"{node.name} fits its new host", check_in_preview, options)
        return pulumi.ResourceHookBinding(before_create=[hook])

    def _check(self, created: list[ProxmoxNode], replaced: list[ProxmoxNode]) -> None:
        try:
            errors = self._check_ids(created) if created else []
            for node in replaced:
                errors += self._check_datastores(node)
        except QueryError as error:
            if replaced:
                names = ", ".join(node.name for node in replaced)
                raise pulumi.RunError(f"cannot check that {names} can be created again: {error}") from None
            pulumi.log.info(f"could not check that the VM IDs are free: {error}")
            return
        if errors:
            lines = (f"  {error}" for error in dict.fromkeys(map(str, errors)))
            raise pulumi.RunError("\n".join(["Proxmox VE cannot create these VMs; no VM was changed", *lines]))

    def _check_ids(self, nodes: list[ProxmoxNode]) -> list[Finding]:
        """Report the IDs that are taken. VMs and containers share the IDs of the whole Proxmox cluster."""
        with _querying("the VMs and containers"):
            vms = proxmoxve.get_vms_legacy(opts=self._options).vms or ()
            containers = proxmoxve.get_containers_legacy(opts=self._options).containers or ()
        owners: dict[int, Any] = {int(guest.vm_id): guest for guest in chain[Any](vms, containers)}
        errors = []
        for node in nodes:
            deployed, owner = self._vms.get(node.name), owners.get(node.vm_id)
            if owner and not (deployed and deployed.vm_id == node.vm_id):
                hint = "set a free vmId; an ID that this stack gives up is free in the next update"
                if owner.name == node.name:
                    hint = (
                        "if an interrupted update left that VM, run `make recover` or delete it; else set a free vmId"
                    )
                message = f"already exists as {owner.name} on {owner.node_name}"
                errors.append(Finding.at((*self._topology.place_of(node), "vmId"), node.vm_id, message, hint))
        return errors

    def _check_datastores(self, node: ProxmoxNode) -> list[Finding]:
        settings, location = settings_of(self._topology), self._topology.place_of(node)
        host = settings.host_of(node)
        with _querying(f"the datastores of {host}"):
            stores = proxmoxve.get_datastores(node_name=host, opts=self._options).datastores or ()
        usable = [store.id for store in stores if store.active is not False and "images" in store.content_types]
        wanted: dict[Path, str | None] = {("platform", "datastore"): settings.datastore}
        wanted |= {(*location, "volumes", name, "datastore"): disk.datastore for name, disk in node.volumes.items()}
        hint = f"use {' or '.join(usable)}, or another host" if usable else "use another host"
        return [
            Finding.at(path, datastore, f"cannot hold the disks of {node.name} on {host}", hint)
            for path, datastore in wanted.items()
            if datastore and datastore not in usable
        ]


@contextmanager
def _querying(subject: str) -> Iterator[None]:
    try:
        yield
    except Exception as error:  # the SDK raises a plain Exception
        raise QueryError(f"listing {subject} failed: {' '.join(str(error).split())}") from None
