"""The ConfigMap that says how many good copies each volume and database had before a node's drain.

An entry stays until the health checks have passed after that drain. A later run therefore cannot take the damage of
this one for something that was already broken. Functions raise KubernetesError.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass

from talos_stacks.clients.kubernetes import Client, config_maps, nodes
from talos_stacks.lifecycle.node.annotations import CORDON

CONFIG_MAP = "talos-stacks-data-copies"
Counts = Mapping[str, int]
"""The number of good copies, by the kind and name of the object."""


@dataclass(frozen=True)
class CopyRecord:
    """One reading of the ConfigMap. ``entries`` has the text of each drain, by the name of its Node."""

    entries: Mapping[str, str]

    @classmethod
    async def read(cls, client: Client) -> CopyRecord:
        return cls(await config_maps.read_data(client, CONFIG_MAP))

    @property
    def counts(self) -> Counts:
        return _highest(*map(_parse, self.entries.values()))

    async def without_drained(self, client: Client) -> CopyRecord:
        """Leave out the Nodes that are still drained, whose outage may be yet to come."""
        if not self.entries:
            return self
        drained = {node.name for node in await nodes.nodes(client) if node.unschedulable and CORDON in node.annotations}
        return CopyRecord({name: text for name, text in self.entries.items() if name not in drained})

    async def remove(self, client: Client) -> None:
        """Remove these entries, unless a later drain has changed them."""
        current = await CopyRecord.read(client) if self.entries else self
        if unchanged := [name for name, text in self.entries.items() if current.entries.get(name) == text]:
            await config_maps.merge_data(client, CONFIG_MAP, dict.fromkeys(unchanged))


async def add_entry(client: Client, node: str, counts: Counts) -> None:
    """Record the objects that have a good copy on a cordoned Node. What an earlier drain has recorded stays."""
    await config_maps.update_key(
        client, CONFIG_MAP, node, lambda earlier: json.dumps(_highest(_parse(earlier), counts))
    )


def _highest(*entries: Counts) -> Counts:
    highest: dict[str, int] = {}
    for entry in entries:
        for name, count in entry.items():
            highest[name] = max(count, highest.get(name, 0))
    return highest


def _parse(text: str) -> Counts:
    try:
        return {name: int(count) for name, count in json.loads(text).items()}
    except ValueError, TypeError, AttributeError:
        return {}
