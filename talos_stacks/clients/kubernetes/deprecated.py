"""APIs that will be gone in a version of Kubernetes, and that are still in use."""

import re
from collections.abc import Iterable, Iterator

from talos_stacks.clients.kubernetes.client import Client, unless_not_found

_METRIC = re.compile(r"^apiserver_requested_deprecated_apis\{(?P<labels>[^}]*)\} +(?P<value>\S+)$", re.MULTILINE)
_LABEL = re.compile(r'(\w+)="([^"]*)"')


async def still_asked_for(client: Client, release: str) -> list[str]:
    """Return what this server was asked for since it started and ``release``, such as 1.35, has no more."""
    return sorted(set(_removed(await client.text("/metrics"), release)))


async def still_stored(client: Client, resources: Iterable[str]) -> list[str]:
    """Return those of the resources, written as GROUP/VERSION/PLURAL, of which there is an object."""
    found = []
    for resource in resources:
        with unless_not_found():
            if (await client.get(f"/apis/{resource}", limit="1"))["items"]:
                group, _, plural = resource.rpartition("/")
                found.append(f"{plural} of {group}")
    return found


def _removed(metrics: str, release: str) -> Iterator[str]:
    for metric in _METRIC.finditer(metrics):
        labels = dict(_LABEL.findall(metric["labels"]))
        if labels.get("removed_release") == release and float(metric["value"]):
            group = "/".join(filter(None, (labels.get("group"), labels.get("version"))))
            yield f"{labels.get('resource', '')} of {group}"
