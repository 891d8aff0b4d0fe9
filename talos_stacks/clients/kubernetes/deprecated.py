"""Find uses of APIs that a Kubernetes release removes."""

import re
from collections.abc import Iterable, Iterator

from talos_stacks.clients.kubernetes.client import Client, unless_not_found

_METRIC = re.compile(r"^apiserver_requested_deprecated_apis\{(?P<labels>[^}]*)\} +(?P<value>\S+)$", re.MULTILINE)
_LABEL = re.compile(r'(\w+)="([^"]*)"')


async def requested_removed_apis(client: Client, release: str) -> list[str]:
    """Return the APIs that ``release`` (such as 1.35) removes and that clients requested since the server started."""
    return sorted(set(_removed_apis(await client.text("/metrics"), release)))


async def stored_removed_resources(client: Client, resources: Iterable[str]) -> list[str]:
    """Return the resources, given as GROUP/VERSION/PLURAL, that still have objects."""
    in_use = []
    for resource in resources:
        with unless_not_found():
            if (await client.get(f"/apis/{resource}", limit="1"))["items"]:
                group, _, plural = resource.rpartition("/")
                in_use.append(f"{plural} of {group}")
    return in_use


def _removed_apis(metrics: str, release: str) -> Iterator[str]:
    for metric in _METRIC.finditer(metrics):
        labels = dict(_LABEL.findall(metric["labels"]))
        if labels.get("removed_release") == release and float(metric["value"]):
            group = "/".join(filter(None, (labels.get("group"), labels.get("version"))))
            yield f"{labels.get('resource', '')} of {group}"
