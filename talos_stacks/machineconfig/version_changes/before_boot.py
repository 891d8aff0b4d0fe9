"""Copy the choices that must hold from the first boot of a new Talos version into the config of the old one.

A node boots the new version with its old config, and takes pods before it gets the new one. Those pods would keep the
new search domains and mount options until they are recreated, and a node without time sync would never become ready.
Each function returns a new config, and leaves it to the caller to find out whether the old version accepts it.
"""

from dataclasses import replace
from typing import Any

from talos_stacks.machineconfig.version_changes.conditions import (
    MOUNTED_KINDS,
    NAMESERVERS,
    NO_DEFAULT_DOMAIN,
    SEARCH_DOMAINS,
    TIME_SERVERS,
)
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.contract import DEFAULT_RELEASE
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document
from talos_stacks.machinery.field_view import set_field
from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.values import deep_copy, get

_MAIN = (V1ALPHA1_KIND, "")


class _NewerDocument(Document):
    """A document that is written in full, even for a release that would leave out some of its values.

    Talos 1.13 drops an empty list of search domains when it writes a config. But it accepts the list and stores the
    text that it was given, so Talos 1.14 finds it (controllers/config/persistence.go of v1.13.9).
    """

    def encode(self, release: Release) -> dict[str, Any]:
        """Return the values as the newest release serializes them."""
        return super().encode(max(release, DEFAULT_RELEASE))


def with_sysctls(current: Configuration, desired: Configuration, keys: tuple[str, ...]) -> Configuration:
    """Return ``current`` with the desired values of some sysctls."""
    for key in keys:
        current = _with_field(current, desired, ("machine", "sysctls", key))
    return current


def with_time_servers(current: Configuration, desired: Configuration) -> Configuration:
    """Return ``current`` with the desired time servers, if it has none."""
    if current.find(*TIME_SERVERS) or not desired.find(*TIME_SERVERS):
        return current
    for document in desired.of_kind("TimeSyncConfig"):
        return _of(
            current, _copies(current) | {document.id: _NewerDocument(document.kind, document.struct, document.values)}
        )
    return _with_field(current, desired, TIME_SERVERS)


def with_executable_volumes(current: Configuration, desired: Configuration) -> Configuration:
    """Return ``current`` with ``mount.secure: false`` on each of its volumes that is to get it."""
    documents = _copies(current)
    for volume in desired.documents:
        if volume.kind in MOUNTED_KINDS and volume.id in documents and get(volume.values, "mount", "secure") is False:
            set_field(documents[volume.id].values, ("mount", "secure"), False)
    return _of(current, documents)


def without_search_domains(current: Configuration, desired: Configuration) -> Configuration:
    """Return ``current`` with the ResolverConfig that clears the search domains, unless it has other nameservers.

    New nameservers can cut a node off, so they wait for the gates of a config change.
    """
    if desired.find(*SEARCH_DOMAINS) != [] or current.find(*NAMESERVERS) != desired.find(*NAMESERVERS):
        return current
    documents = _copies(current)
    for resolver in desired.of_kind("ResolverConfig"):
        documents[resolver.id] = _NewerDocument(resolver.kind, resolver.struct, resolver.values)
        machine = documents[_MAIN].values["machine"]
        network = machine.get("network") or {}
        for field in (NAMESERVERS, NO_DEFAULT_DOMAIN, SEARCH_DOMAINS):
            network.pop(field[-1], None)
        if not network and "network" not in desired.v1alpha1["machine"]:
            machine.pop("network", None)
    return _of(current, documents)


def _with_field(current: Configuration, desired: Configuration, field: tuple[str, ...]) -> Configuration:
    value = get(desired.v1alpha1, *field)
    if value is None:
        return current
    documents = _copies(current)
    set_field(documents[_MAIN].values, field, deep_copy(value))
    return _of(current, documents)


def _copies(config: Configuration) -> dict[tuple[str, str], Document]:
    return {document.id: document.copy() for document in config.documents}


def _of(config: Configuration, documents: dict[tuple[str, str], Document]) -> Configuration:
    return replace(config, documents=tuple(documents.values()))
