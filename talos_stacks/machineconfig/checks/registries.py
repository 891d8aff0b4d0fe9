"""Check registry mirror URLs, and that registry credentials apply to a host that is actually used."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from urllib.parse import urlsplit

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import MAIN, Path, all_at, value_at

_MIRRORS = ("machine", "registries", "mirrors", "*")
_WILDCARD = "*"
"""The mirror entry for all registries that have none of their own."""
_HOST_SETTINGS = {"auth": "the credential for", "tls": "the TLS config for"}
"""The per-host keys, each with its label in messages."""
_DOCKER = frozenset(("docker.io", "index.docker.io", "registry-1.docker.io"))


@dataclass(frozen=True)
class _Endpoint:
    """A mirror URL, its location in the config, and whether overridePath is set for it."""

    registry: str
    url: str
    title: str
    path: Path
    overrides_path: bool
    flag_path: Path


def check_unused_credentials(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a registry credential or TLS config is for a host that no image is pulled from, as with mirrors."""
    mirrors: dict[str, dict[str, _Endpoint]] = {}
    for endpoint in _endpoints(final):
        mirrors.setdefault(endpoint.registry, {})[_host(endpoint.url)] = endpoint
    mirror_hosts = {host for hosts in mirrors.values() for host in hosts}
    for label, name, title, path in _host_settings(final):
        intended = _intended_host(name, mirror_hosts)
        if intended:
            message = f"{label} {name} is never used, because images are pulled from {intended}"
            yield final.finding(message, f"use {intended} as the host name", title=title, path=path)
            continue
        hosts = mirrors.get(name, mirrors.get(_WILDCARD, {}))
        others = [host for host in hosts if host != name and not {host, name} <= _DOCKER]
        if hosts and len(others) == len(hosts):
            source = final.source_of(hosts[others[0]].path, hosts[others[0]].title)
            message = f"{label} {name} does not apply to its mirrors ({', '.join(others)}, {source})"
            hint = f"use the mirror's host name, {others[0]}"
            yield final.finding(message, hint, title=title, path=path)


def check_missing_mirror_path(final: FinalConfig) -> Iterator[Finding]:
    """Reject a mirror URL without a path when overridePath is set, because containerd then does not append /v2."""
    for mirror in _endpoints(final):
        if mirror.overrides_path and not _path(mirror.url):
            host, source = _host(mirror.url), final.source_of(mirror.flag_path, mirror.title)
            message = f"mirror {host} of {mirror.registry} has no path, but overridePath is set ({source})"
            yield final.finding(message, "append /v2 to its URL", title=mirror.title, path=mirror.path)


def check_doubled_mirror_path(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a mirror URL has /v2 inside its path without overridePath, because containerd appends another /v2."""
    for mirror in _endpoints(final):
        if not mirror.overrides_path and _is_inside_v2(mirror.url):
            host = _host(mirror.url)
            message = f"mirror {host} of {mirror.registry} has /v2 in its path, and containerd appends another /v2"
            yield final.finding(message, "set overridePath: true for it", title=mirror.title, path=mirror.path)


def check_mirror_path_v2(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a mirror path without /v2 in a patch, as in the stack file, because registries differ in its place."""
    in_stack_file = final.topology.site_of(final.node).registry_mirrors
    for mirror in _endpoints(final):
        path = _path(mirror.url)
        if path and "v2" not in path.split("/") and mirror.url not in in_stack_file.get(mirror.registry, ()):
            message = f"mirror {_host(mirror.url)} of {mirror.registry} has a path without /v2"
            hint = f"use the path /{path}/v2, or /v2/{path} with overridePath: true, as the mirror's documentation says"
            yield final.finding(message, hint, title=mirror.title, path=mirror.path)


def _is_inside_v2(url: str) -> bool:
    *above, last = _path(url).split("/")
    return "v2" in above and last != "v2"


def _intended_host(name: str, mirrors: Collection[str]) -> str:
    """Guess the host that a misnamed credential is for: the host of a URL, or a mirror with an explicit port."""
    if "//" in name:
        return _host(name)
    if name in mirrors:
        return ""
    return next((host for host in mirrors if host.rpartition(":")[0] == name), "")


def _endpoints(final: FinalConfig) -> Iterator[_Endpoint]:
    for path, mirror in all_at(final.configuration.fields, *_MIRRORS):
        for (_, index), url in all_at(mirror, "endpoints", "*"):
            title, location = final.locate((*path, "endpoints", index))
            # A document has the flag in each endpoint, and the field has one for all of them.
            flag = (*path, "overridePath") if title == MAIN else (*location, "overridePath")
            overrides_path = bool(value_at(final.documents[title], flag[:-1]).get("overridePath"))
            yield _Endpoint(str(path[-1]), url, title, location, overrides_path, flag)


def _host_settings(final: FinalConfig) -> Iterator[tuple[str, str, str, Path]]:
    """Yield the label, host name, document title and path of each credential and TLS config."""
    for key, label in _HOST_SETTINGS.items():
        for path, value in all_at(final.configuration.fields, "machine", "registries", "config", "*", key):
            if value:
                yield label, str(path[-2]), *final.locate(path)


def _host(url: str) -> str:
    try:
        return urlsplit(url).netloc.rpartition("@")[2]
    except ValueError:  # Talos's validation reports this
        return ""


def _path(url: str) -> str:
    try:
        return urlsplit(url).path.strip("/")
    except ValueError:  # Talos's validation reports this
        return url
