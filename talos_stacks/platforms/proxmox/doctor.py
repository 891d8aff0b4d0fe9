"""Check Proxmox VE: its version and quorum, and the VMs' hosts, datastores, bridges, IDs, tags and PCI mappings."""

import asyncio
import re
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.proxmox import Client, ProxmoxError, is_token
from talos_stacks.core.macos_hints import with_local_network_hint
from talos_stacks.findings import Finding, Path, join_names
from talos_stacks.platforms.checks import (
    Access,
    cannot_connect,
    choose_from,
    names_of,
    notice,
    problem,
    run_checks,
    unchecked,
)
from talos_stacks.platforms.clients import platform_client, proxmox_login
from talos_stacks.platforms.proxmox import checks
from talos_stacks.platforms.proxmox.access import check_bridge_privilege, check_privileges
from talos_stacks.state import StateIndex
from talos_stacks.state.proxmox import DISK_TAG
from talos_stacks.topology import ProxmoxNode, ProxmoxSettings, Topology
from talos_stacks.topology.platforms.proxmox.settings import starts_with_letter, vm_tags

_TOKEN = "proxmoxApiToken"  # noqa: S105 - the name of a config key
_MIN_VERSION = (8, 4)
"""The first release with the content type ``import`` for disk images."""
_UNUSED_DISK_TAG = f"{DISK_TAG}scsi0.0.0000"
"""Stands for the tags that record a change of disks. Each change needs one that nobody can know beforehand."""
_GIB, _MIB = 2**30, 2**20


async def check(topology: Topology, access: Access) -> list[Finding]:
    """Log in, and run all checks."""
    settings, token = topology.platform, access.secrets[_TOKEN]
    assert isinstance(settings, ProxmoxSettings)  # noqa: S101 - the caller selects this module by kind
    if not is_token(token):
        return cannot_connect("proxmox", f"{_TOKEN} is not USER@REALM!NAME=SECRET", access.secret_hint(_TOKEN))
    async with platform_client(proxmox_login(settings, token), StateIndex(access.state)) as client:
        try:
            version = await client.get("/version")
            hosts = await client.get("/cluster/resources", type="node")
        except ProxmoxError as error:
            return _login_failure(error, settings, access)
        if not isinstance(version, dict) or not isinstance(hosts, list):
            return cannot_connect("proxmox", f"{settings.endpoint} is not Proxmox VE", "correct platform.endpoint")
        site = _Site(client, topology, settings, access, hosts)
        pool = settings.pool_of(topology.name)
        named = {
            "proxmox": (_check_version(version), f"Proxmox VE {version.get('version')} at {settings.endpoint}"),
            "privileges": (check_privileges(client, settings, pool, site.nodes), "the token has all that are needed"),
            "hosts": (site.check_hosts(), "online, with enough cores and memory"),
            "quorum": (_check_quorum(client), "the Proxmox cluster accepts changes"),
            "datastores": (site.check_datastores(), "they allow the content types, and have enough space"),
            "bridges": (site.check_bridges(), "they exist, and the token may use them"),
            "VM IDs": (site.check_ids(pool), "the VM IDs and the pool name are free or belong to this stack"),
            "tags": (site.check_tags(), "the token may set them"),
        }
        if any(node.pci for node in site.nodes):
            named["PCI mappings"] = (site.check_mappings(), "they have a device on each host that needs one")
        results = await run_checks(named, ProxmoxError)
    return [*results, unchecked("CPU types, and whether the hosts reach the Image Factory")]


def _login_failure(error: ProxmoxError, settings: ProxmoxSettings, access: Access) -> list[Finding]:
    if error.status == HTTPStatus.UNAUTHORIZED:
        reason = f"{settings.endpoint} rejects {_TOKEN}: it is wrong or expired, or its user is disabled"
        return cannot_connect("proxmox", reason, access.secret_hint(_TOKEN))
    hint = "check platform.endpoint and the network path to it"
    if "mismatch, certificate is not valid for" in str(error):
        hint = "the certificate is trusted, but is not for this name; use one of its names in platform.endpoint"
    elif "certificate" in str(error):  # OpenSSL and the keychain of macOS have different messages
        hint = "add the host's /etc/pve/pve-root-ca.pem to the trust store, or set platform.insecure"
    elif error.status is None:
        hint = with_local_network_hint(hint)
    return cannot_connect("proxmox", f"cannot query {settings.endpoint}: {error}", hint)


async def _check_version(version: dict[str, Any]) -> AsyncIterator[Finding]:
    major, minor = map(int, re.findall(r"\d+", version["version"])[:2])
    if (major, minor) < _MIN_VERSION:
        yield problem(f"Proxmox VE {version['version']} cannot download disk images", "upgrade it to 8.4 or newer")


async def _check_quorum(client: Client) -> AsyncIterator[Finding]:
    has_quorum = await client.has_quorum() if "Sys.Audit" in await client.privileges("/") else None
    if has_quorum is None:
        yield notice("not checked: the quorum of the Proxmox cluster", "grant Sys.Audit on /")
    elif not has_quorum:
        message = "the Proxmox cluster has no quorum, so no VM can be created, changed or started"
        yield problem(message, "start its other hosts, and see `pvecm status`")


class _Site:
    """The checks of one stack's VMs against a Proxmox VE cluster. Hosts that are not online are only reported."""

    def __init__(
        self, client: Client, topology: Topology, settings: ProxmoxSettings, access: Access, hosts: Sequence[Any]
    ) -> None:
        self._client, self._topology, self._settings = client, topology, settings
        self._state = StateIndex(access.state)
        self._vms, self._pools = (access.deployed("proxmoxve", kind) for kind in ("VmLegacy", "PoolLegacy"))
        self._hosts = {host["node"]: host for host in hosts}
        self.nodes = [node for node in topology.nodes if isinstance(node, ProxmoxNode)]
        self._by_host: dict[str, list[ProxmoxNode]] = {}
        for node in self.nodes:  # A VM may have been migrated.
            host = self._vms.get(node.name, {}).get("nodeName") or settings.host_of(node)
            self._by_host.setdefault(host, []).append(node)
        for node in self._new(self.nodes):
            self._by_host.setdefault(settings.image_host_of(node), [])

    async def check_hosts(self) -> AsyncIterator[Finding]:
        """Check that the hosts are online, and have the cores and memory for the VMs."""
        for name, nodes in self._by_host.items():
            host = self._hosts.get(name)
            if host is None:
                yield problem(f"there is no host {name}", f"correct `host`; {choose_from(name, self._hosts)}")
            elif host["status"] == "offline":
                yield problem(f"host {name} is offline, so it was not checked", "start it, or choose another host")
            elif "maxcpu" not in host or "mem" not in host:
                hint = f"grant Sys.Audit on /nodes/{name}"
                if host["status"] == "unknown":
                    hint = "it reports no status, so restart its pvestatd"
                yield notice(f"not checked: the capacity of {name}", hint)
            else:
                if large := [node for node in nodes if node.cores > host["maxcpu"]]:
                    message = f"host {name} starts no VM with more than {host['maxcpu']} cores"
                    yield problem(message, f"reduce `cores` of {names_of(large)}")
                needed, free = sum(map(self._added_memory, nodes)) * _MIB, host["maxmem"] - host["mem"]
                if needed > max(free, 0):
                    message = f"host {name} has {free / _GIB:.1f} GiB of free memory, and needs {needed / _GIB:.1f} GiB"
                    yield notice(message, "reduce `memory`, or use more hosts; ZFS may free its cache")

    async def check_datastores(self) -> AsyncIterator[Finding]:
        """Check the content types and free space of the datastores on each host."""
        sizes, stores = Counter[tuple[str, str]](), dict[tuple[str, str], Any]()
        for host, nodes in self._online():
            available = {store["storage"]: store for store in await self._client.get(f"/nodes/{host}/storage")}
            for finding in self._check_datastores_of(host, nodes, available):
                yield finding
            for name, size in (disk for node in nodes for disk in self._disks(node)):
                if (store := available.get(name, {})).get("active"):
                    key = (name, "" if store.get("shared") else f" on {host}")
                    stores[key] = store
                    sizes[key] += size
        for key, size in sizes.items():
            if size * _GIB > stores[key]["avail"]:
                message = f"{''.join(key)} has {stores[key]['avail'] // _GIB} GiB free, and new disks need {size} GiB"
                hint = "free space, reduce the disk sizes, or choose another datastore"
                # The other types can allocate space only when it is written.
                yield problem(message, hint) if stores[key]["type"] == "lvm" else notice(message, hint)

    async def check_bridges(self) -> AsyncIterator[Finding]:
        """Check that the bridges and SDN VNets exist, and that the token may use the bridges."""
        settings = self._settings
        for host, nodes in self._online():
            kinds = await self._client.bridges(host)
            for node in nodes:
                for finding in checks.check_bridges(checks.bridges_of(self._topology, settings, node), host, kinds):
                    yield finding
            for bridge, vlan in dict.fromkeys(network for node in nodes for network in settings.networks_of(node)):
                is_local = bridge in kinds and kinds[bridge] != "vnet"
                if is_local and (lacking := await check_bridge_privilege(self._client, bridge, vlan)):
                    yield lacking

    async def check_ids(self, pool: str) -> AsyncIterator[Finding]:
        """Check that new VMs and the pool do not exist yet, and that VMs to import do."""
        nodes = [node for node in self.nodes if checks.needs_free_id(node, self._state)]
        taken = await asyncio.gather(*(self._is_taken(node.vm_id) for node in nodes))
        owners = await self._read_owners() if any(taken) else {}
        for node, is_taken in zip(nodes, taken, strict=True):
            if is_taken and not node.adopt:
                yield checks.taken_id(self._topology, node, owners.get(node.vm_id), self._state)
            elif node.adopt and not is_taken:
                yield problem(f"there is no VM {node.vm_id} to import", f"correct `vmId` of {node.name}")
        if all(outputs.get("poolId") != pool for outputs in self._pools.values()):
            pools, parent = {entry["poolid"] for entry in await self._client.get("/pools")}, pool.rpartition("/")[0]
            if pool in pools:
                yield problem(f"the pool {pool} already exists, and the stack creates it", "set another platform.pool")
            if parent and parent not in pools:
                yield problem(f"the pool {pool} has no parent", f"run `pveum pool add {parent}`, or set platform.pool")
            if not starts_with_letter(pool):
                yield problem(f"the name of the pool {pool} does not start with a letter", "set another platform.pool")

    async def check_tags(self) -> AsyncIterator[Finding]:
        """Check that the datacenter's options allow the tags that VMs still lack, and those for later disk changes."""
        if "Sys.Audit" not in await self._client.privileges("/"):
            yield notice("not checked: the datacenter's tag options", "grant Sys.Audit on /")
            return
        needed = {_UNUSED_DISK_TAG}
        for node in self.nodes:
            needed |= vm_tags(self._topology.name, node.role) - set(self._vms.get(node.name, {}).get("tags") or ())
        rejected = set(await self._client.rejected_tags(needed))
        hint = "set User Tag Access to free in Datacenter > Options, or grant Sys.Modify on /"
        if names := sorted(rejected - {_UNUSED_DISK_TAG}):
            yield problem(
                f"the token may not set the tag {join_names(names)}", f"remove any from Registered Tags, and {hint}"
            )
        if _UNUSED_DISK_TAG in rejected:
            message = (
                "the token may not set new tags, so the disks of an adopted VM or beside a CSI volume cannot change"
            )
            yield notice(message, hint)

    async def check_mappings(self) -> AsyncIterator[Finding]:
        """Check that each PCI resource mapping has a device on the VM's host."""
        mappings = await self._client.pci_mappings()
        for host, nodes in self._by_host.items():
            for node in nodes:
                for finding in checks.check_mappings(checks.mappings_of(self._topology, node), host, mappings):
                    yield finding

    def _check_datastores_of(
        self, host: str, nodes: Sequence[ProxmoxNode], available: Mapping[str, Any]
    ) -> Iterator[Finding]:
        settings = self._settings
        stores = {
            name: checks.Datastore(store["type"], store["content"].split(","), bool(store.get("active")))
            for name, store in available.items()
        }
        for_images: checks.Names = {("platform", "imageDatastore"): settings.image_datastore}
        for_disks: dict[Path, str] = {}
        for node in nodes:
            for_disks |= checks.datastores_of(self._topology, settings, node)
        yield from checks.check_datastores(for_images, host, stores, content_type="import", content="boot images")
        yield from checks.check_datastores(for_disks, host, stores, content_type="images", content="VM disks")
        for name in (settings.image_datastore, *for_disks.values()):
            if name in settings.shared_datastores and name in available and not available[name].get("shared"):
                yield notice(f"datastore {name} is not shared", "remove it from platform.sharedDatastores")

    def _online(self) -> Iterator[tuple[str, list[ProxmoxNode]]]:
        for name, nodes in self._by_host.items():
            if name in self._hosts and self._hosts[name]["status"] != "offline":
                yield name, nodes

    def _new(self, nodes: Sequence[ProxmoxNode]) -> list[ProxmoxNode]:
        return [node for node in nodes if node.name not in self._vms and not node.adopt]

    def _added_memory(self, node: ProxmoxNode) -> int:
        current = (self._vms.get(node.name, {}).get("memory") or {}).get("dedicated", 0)
        return 0 if node.adopt else max(node.memory - int(current), 0)

    def _disks(self, node: ProxmoxNode) -> Iterator[tuple[str, int]]:
        """Yield the datastore of each disk, and the GiB that the next update adds there."""
        deployed = filter(None, self._vms.get(node.name, {}).get("disks") or ())  # A removed disk leaves a gap.
        current = {disk.get("interface"): disk.get("size", 0) for disk in deployed}
        data_disks = ((disk.slot, disk.datastore, disk.size) for disk in node.extra_disks.values())
        for slot, datastore, size in ((0, None, node.disk_size), *data_disks):
            added = 0 if node.adopt else max(size - int(current.get(f"scsi{slot}", 0)), 0)
            yield datastore or self._settings.datastore_of(node), added

    async def _read_owners(self) -> dict[int, checks.IdOwner]:
        return {
            vm_id: checks.IdOwner(guest.get("name", "a guest"), guest["node"], guest.get("tags", "").split(";"))
            for vm_id, guest in (await self._client.guests()).items()
        }

    async def _is_taken(self, vm_id: int) -> bool:
        """Return whether a guest has an ID. Unlike the list of VMs, this covers guests that the token cannot see."""
        try:
            await self._client.get("/cluster/nextid", vmid=vm_id)
        except ProxmoxError as error:
            if error.status == HTTPStatus.BAD_REQUEST:
                return True
            raise
        return False
