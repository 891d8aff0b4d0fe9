"""Load the manifests of the configuration one after the other. A manifest that fails keeps its old content.

Sources: Talos v1.14.0-rc.1 controllers/k8s/extra_manifest.go, control_plane.go and adapters/k8s/manifest.go.
"""

import asyncio
import json
from collections.abc import Iterator
from itertools import chain, count
from urllib.parse import urlsplit

import yaml

from talos_stacks.clients.talos.gen.kubernetes_pb2 import ExtraManifest
from talos_stacks.clients.talos.machine_config import ManifestLoader
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.kubernetes.manifests import Object, has_manifests
from talos_stacks.simulator.machine.resources import kubernetes as resources
from talos_stacks.simulator.machine.resources.base import ResourceContext
from talos_stacks.simulator.machine.settings import DOWNLOAD, RETRY, Settings

_NAME = "k8s.ExtraManifestController"
_REDACTED = "REDACTED"


class ExtraManifests:
    """The manifests that are ``declared``, and those that are ``loaded``. The applier sets ``applied``."""

    def __init__(self, session: ResourceContext) -> None:
        self._session = session
        self._task: asyncio.Task[None] | None = None
        self.declared: list[ExtraManifest] = []
        self.loaded: dict[str, list[Object]] = {}
        self.applied: list[str] = []

    def reconcile(self) -> None:
        """Load all manifests again if any declaration has changed."""
        session, before = self._session, self.declared
        self.declared = list(_declared(session.settings, session.entry.version)) if has_manifests(session) else []
        resources.versions(session, resources.EXTRA_MANIFESTS)
        if self.declared != before and (self._task is None or self._task.done()):
            self._task = session.spawn(self._run())

    async def _run(self) -> None:
        session, done = self._session, None
        while (declared := self.declared) != done:
            if errors := [error for manifest in declared if (error := await self._load(manifest))]:
                session.controller_log.fail(_NAME, errors)
                await session.clock.sleep(RETRY, at_least=0.2)
                session.controller_log.start(_NAME)
            else:
                done, self.loaded = declared, {key: self.loaded[key] for key in map(_id, declared)}

    async def _load(self, manifest: ExtraManifest) -> str:
        """Return the error, if any. A download has no objects, because the lab makes no external requests."""
        session = self._session
        if not manifest.inline_manifest:
            url = _shown_url(manifest.url, session.entry.version)
            await session.clock.sleep(DOWNLOAD)
            if session.machine.fault("manifest-missing"):
                return f'error downloading "{url}": bad response code: 404'
            session.controller_log.write(_NAME, "INFO", f'downloaded manifest "{url}"')
        try:
            self.loaded[_id(manifest)] = list(_parse(manifest.inline_manifest))
        except yaml.YAMLError as error:
            return f"error updating manifests: error converting manifest to JSON: yaml: {error}"
        except ValueError as error:
            return f"error updating manifests: error loading JSON manifest into unstructured: {error}"
        resources.versions(session, resources.MANIFESTS)
        return ""


def _id(manifest: ExtraManifest) -> str:
    return f"{manifest.priority}-{manifest.name}"


def _shown_url(url: str, version: str) -> str:
    if releases.minor(version) < releases.REDACTED_URLS:
        return url
    parts = urlsplit(url)
    host = f"{_REDACTED}@{parts.netloc.rpartition('@')[2]}" if "@" in parts.netloc else parts.netloc
    pairs = (item.partition("=") for item in parts.query.split("&") if item)
    query = "&".join(f"{key}={_REDACTED}" if equals else _REDACTED for key, equals, _ in pairs)
    return parts._replace(netloc=host, query=query, fragment=parts.fragment and _REDACTED).geturl()


def _declared(settings: Settings, version: str) -> Iterator[ExtraManifest]:
    cluster = settings.cluster
    names = {document.get("url"): document["name"] for document in settings.kind("KubeExternalManifestConfig")}
    for priority, urls in (
        ("05", section(section(cluster.get("network")).get("cni")).get("urls")),
        ("30", section(cluster.get("externalCloudProvider")).get("manifests")),
        ("99", cluster.get("extraManifests")),
    ):
        for url in urls or ():
            if url not in names:
                shown = _shown_url(url, version)
                candidates = chain([shown], (f"{shown} ({number})" for number in count(2)))
                names[url] = next(name for name in candidates if name not in names.values())
            yield ExtraManifest(name=names[url], url=url, priority=priority)
    for inline in cluster.get("inlineManifests") or ():
        yield ExtraManifest(name=inline["name"], priority="99", inline_manifest=inline.get("contents"))


def _parse(text: str) -> Iterator[Object]:
    for document in filter(None, yaml.load_all(text, Loader=ManifestLoader)):
        if not section(document).get("kind"):
            raise ValueError(f"Object 'Kind' is missing in '{json.dumps(document)}'")
        yield from json.loads(json.dumps(document.get("items", [document]) or []))
