"""Validation rules for registry mirrors and their URLs."""

from collections.abc import Iterator
from urllib.parse import urlsplit

from talos_stacks.findings import Finding
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.zone_network import path_of


def check_mirror_source(topology: Topology) -> Iterator[Finding]:
    """Require ``registryMirrorsOf`` to name a zone that has mirrors, and to be used instead of ``registryMirrors``."""
    sources = [name for name, zone in topology.zones.items() if zone.registry_mirrors]
    for name, zone in topology.zones.items():
        source = zone.registry_mirrors_of
        if source is None:
            continue
        if zone.registry_mirrors:
            message = f"conflicts with the registryMirrors of {name}"
            yield Finding.at(("zones", name, "registryMirrorsOf"), source, message, "remove one of them")
        elif source not in sources:
            hint = f"use {' or '.join(sources)}" if sources else "remove it"
            yield Finding.at(("zones", name, "registryMirrorsOf"), source, "is not a zone with registryMirrors", hint)


def check_mixed_mirror_paths(topology: Topology) -> Iterator[Finding]:
    """Require all mirrors of a registry to have a path, or none, because Talos has one overridePath per registry."""
    for loc, site in topology.sites:
        for registry in site.registries_with_paths:
            mirrors = site.registry_mirrors[registry]
            with_path = next(filter(path_of, mirrors))
            for index, mirror in enumerate(mirrors):
                if not path_of(mirror):
                    message = f"has no path but {with_path} does, so containerd appends /v2 to neither"
                    hint = f"use https://{urlsplit(mirror).netloc}/v2"
                    yield Finding.at((*loc, "registryMirrors", registry, index), mirror, message, hint)


def check_mirror_path_v2(topology: Topology) -> Iterator[Finding]:
    """Warn about a mirror path without /v2, because registries serve under /v2 and nothing is appended to a path."""
    for loc, site in topology.sites:
        for registry, mirrors in site.registry_mirrors.items():
            for index, mirror in enumerate(mirrors):
                if (path := path_of(mirror)) and "v2" not in path.split("/"):
                    host = urlsplit(mirror).netloc
                    message = "has a path without /v2, and containerd does not append it"
                    hint = f"use https://{host}{path}/v2 or https://{host}/v2{path}, as the mirror's documentation says"
                    yield Finding.at((*loc, "registryMirrors", registry, index), mirror, message, hint)
