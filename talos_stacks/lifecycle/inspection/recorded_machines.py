"""Check that a machine in maintenance mode is the one that `discover` has recorded for its node.

This stops mistakes, such as an address that DHCP has given to another machine. An impostor can report any value.
"""

import json
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Self

from talos_stacks.clients.talos import Client, TalosError
from talos_stacks.clients.talos.hardware import is_physical, mac_address, read_identity, read_links
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.platforms.bare_metal.servers import identifiers
from talos_stacks.project.inventory import Record, file_name, read_records
from talos_stacks.topology import Topology

SETTLE_SECONDS = 10.0
"""How long a machine may differ from its record. Talos reads the firmware's tables and finds ports while it starts."""


@dataclass(frozen=True)
class Fingerprint:
    """What tells one machine from another. A value that the firmware lacks, or has a placeholder for, is empty."""

    uuid: str
    serial: str
    macs: frozenset[str]

    @classmethod
    def of(cls, uuid: str | None, serial: str | None, macs: Iterable[str]) -> Self:
        return cls(
            uuid.lower() if uuid and identifiers(uuid, []) else "",
            serial if serial and identifiers(None, [serial]) else "",
            frozenset(mac.lower() for mac in macs if mac.strip("0:")),
        )

    @classmethod
    def of_record(cls, record: Record) -> Self:
        """Return the fingerprint of a machine that `discover` has read."""
        macs = (link["mac"] for link in record["links"] if not link["kind"])
        return cls.of(record.get("uuid"), record.get("serial"), macs)

    def differences(self, machine: Fingerprint) -> str:
        """Describe how a machine contradicts this fingerprint, if it does. Ports may come and go while one stays."""
        found = []
        if self.uuid and not identifiers(self.uuid, []) & identifiers(machine.uuid, []):
            found.append(f"the UUID is {machine.uuid or 'unset'}, not {self.uuid}")
        if self.serial and self.serial != machine.serial:
            found.append(f"the serial number is {json.dumps(machine.serial)}, not {json.dumps(self.serial)}")
        if self.macs and not self.macs & machine.macs:
            found.append(f"no port has the MAC address {' or '.join(sorted(self.macs))}")
        return "; ".join(found)


def fingerprints(records: Mapping[str, Record]) -> dict[str, Fingerprint]:
    """Return each node's fingerprint, without what it shares with others, such as the MAC address of a BMC's link."""
    whole = {name: Fingerprint.of_record(record) for name, record in records.items()}
    counts = Counter(value for it in whole.values() for value in {it.uuid, it.serial, *it.macs})
    return {
        name: Fingerprint(
            it.uuid if counts[it.uuid] == 1 else "",
            it.serial if counts[it.serial] == 1 else "",
            frozenset(mac for mac in it.macs if counts[mac] == 1) or it.macs,
        )
        for name, it in whole.items()
    }


def how_to_record(address: object, stack: str) -> str:
    """Return the fix for a machine that differs from its record."""
    command = f"talos-stacks discover {address} --write --stack {stack}"
    return f"give the address to the recorded machine, or if this is the right one, record it with `{command}`"


class RecordedMachines:
    """The machines of a stack's nodes. The inventory is read only when a machine is checked."""

    def __init__(self, project: Path, stack: str, topology: Topology) -> None:
        self._project, self._stack, self._topology = project, stack, topology
        self._subject = f"the machine that {file_name(stack)} records"

    async def unmet(self, client_pool: ClientPool, node: Addressable) -> Unmet | None:
        """Return why the machine at a node's address may not be the recorded one. Raises InventoryError."""
        if node.name not in self._fingerprints:
            return None
        try:
            return await self.mismatch(await client_pool.anonymous(node), node)
        except TalosError as error:
            return Unmet(error.message, error.hint, self._subject)

    async def mismatch(self, client: Client, node: Addressable) -> Unmet | None:
        """Return how a machine differs from its node's record, if any. Raises TalosError and InventoryError."""
        expected = self._fingerprints.get(node.name)
        if expected is None:
            return None
        uuid, serial = await read_identity(client)
        macs = map(mac_address, filter(is_physical, (await read_links(client)).values()))
        if differences := expected.differences(Fingerprint.of(uuid, serial, macs)):
            hint = how_to_record(node.address, self._stack)
            return Unmet(f"another machine: {differences}", hint, self._subject, final_after=SETTLE_SECONDS)
        return None

    async def require(self, client_pool: ClientPool, node: Addressable, wait_options: WaitOptions) -> None:
        """Raise NotReady unless a node has no record, or its recorded machine answers. Raises InventoryError."""
        await poll_until(node, lambda: self.unmet(client_pool, node), wait_options)

    @cached_property
    def _fingerprints(self) -> dict[str, Fingerprint]:
        nodes = (*self._topology.retiring, *self._topology.nodes)
        names = {str(address): node.name for node in nodes if not node.is_vm for address in node.addresses}
        return fingerprints(read_records(self._project, self._stack, names))
