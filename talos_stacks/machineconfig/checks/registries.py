"""Registries: where their mirrors answer, and which host a credential is sent to."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from urllib.parse import urlsplit

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.configuration import Final
from talos_stacks.machineconfig.paths import Path, all_at

_MIRRORS = ("machine", "registries", "mirrors", "*")
_REST = "*"
"""The mirrors of every registry that has none of its own."""
_SENT = {
    "auth": ("the credential of", "RegistryAuthConfig"),
    "tls": ("the TLS configuration of", "RegistryTLSConfig"),
}
"""What a host is sent or known by, with the document that says the same as the field."""
_DOCKER = frozenset(("docker.io", "index.docker.io", "registry-1.docker.io"))


@dataclass(frozen=True)
class _Endpoint:
    """A mirror's URL, with the document and path that say it, and whether it is used as it is."""

    registry: str
    url: str
    title: str
    path: Path
    is_whole: bool
    switch: Path
    """Where that is said."""


def sends_its_credentials_somewhere(final: Final) -> Iterator[Finding]:
    """A credential and a certificate are for a host that images come from, which a registry behind mirrors is not."""
    mirrors: dict[str, dict[str, _Endpoint]] = {}
    for endpoint in _endpoints(final):
        mirrors.setdefault(endpoint.registry, {})[_host(endpoint.url)] = endpoint
    everywhere = {host for hosts in mirrors.values() for host in hosts}
    for what, name, title, path in _given(final):
        meant = _meant(name, everywhere)
        if meant:
            message = f"{what} {name} is sent to no host of that name: images come from {meant}"
            yield final.finding(message, f"put it under {meant}", title=title, path=path)
            continue
        hosts = mirrors.get(name, mirrors.get(_REST, {}))
        others = [host for host in hosts if host != name and not {host, name} <= _DOCKER]
        if hosts and len(others) == len(hosts):
            place = final.place_of(hosts[others[0]].path, hosts[others[0]].title)
            message = f"{what} {name} is sent to none of its mirrors ({', '.join(others)}, {place})"
            cure = f"put it under the name of the mirror, {others[0]}"
            yield final.finding(message, cure, title=title, path=path)


def has_paths_where_nothing_is_added(final: Final) -> Iterator[Finding]:
    """With overridePath, containerd adds /v2 to no mirror of a registry, so every one of them has it in its URL."""
    for each in _endpoints(final):
        if each.is_whole and not _path(each.url):
            host, place = _host(each.url), final.place_of(each.switch, each.title)
            message = f"the mirror {host} of {each.registry} has no path, and by overridePath ({place}) none is added"
            yield final.finding(message, "end its URL with /v2", title=each.title, path=each.path)


def adds_no_path_to_a_path(final: Final) -> Iterator[Finding]:
    """Without overridePath, containerd adds /v2 to a mirror's URL that does not end so, also where it has one."""
    for each in _endpoints(final):
        if not each.is_whole and _is_inside_v2(each.url):
            host = _host(each.url)
            message = (
                f"the mirror {host} of {each.registry} has /v2 in its path, and containerd adds another one at its end"
            )
            yield final.finding(message, "set overridePath: true beside it", title=each.title, path=each.path)


def _is_inside_v2(url: str) -> bool:
    *above, last = _path(url).split("/")
    return "v2" in above and last != "v2"


def _meant(name: str, mirrors: Collection[str]) -> str:
    """The host that a credential is for which is under the name of none: a URL's, or a mirror's at another port."""
    if "//" in name:
        return _host(name)
    if name in mirrors:
        return ""
    return next((host for host in mirrors if host.rpartition(":")[0] == name), "")


def _endpoints(final: Final) -> Iterator[_Endpoint]:
    """Every mirror of every registry."""
    for title, path, mirror in final.all_at(*_MIRRORS):
        is_whole = bool(mirror.get("overridePath"))
        for at, url in all_at(mirror, "endpoints", "*"):
            yield _Endpoint(str(path[-1]), url, title, (*path, *at), is_whole, (*path, "overridePath"))
    for document in final.configuration.of_kind("RegistryMirrorConfig"):
        for at, endpoint in all_at(document.values, "endpoints", "*"):
            url, is_whole = str(endpoint.get("url", "")), bool(endpoint.get("overridePath"))
            yield _Endpoint(document.name, url, document.title, (*at, "url"), is_whole, (*at, "overridePath"))


def _given(final: Final) -> Iterator[tuple[str, str, str, Path]]:
    """What registries are sent, each with their name, and the document and path of it."""
    for key, (what, kind) in _SENT.items():
        for title, path, value in final.all_at("machine", "registries", "config", "*", key):
            if value:
                yield what, str(path[-2]), title, path
        for document in final.configuration.of_kind(kind):
            yield what, document.name, document.title, ("name",)


def _host(url: str) -> str:
    try:
        return urlsplit(url).netloc.rpartition("@")[2]
    except ValueError:  # the validation says it
        return ""


def _path(url: str) -> str:
    try:
        return urlsplit(url).path.strip("/")
    except ValueError:  # the validation says it
        return url
