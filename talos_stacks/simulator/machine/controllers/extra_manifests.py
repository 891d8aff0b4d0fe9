"""Load the manifests of the configuration one after the other. A manifest that fails keeps its old content.

Sources: Talos v1.14.0-rc.1 controllers/k8s/extra_manifest.go, control_plane.go and adapters/k8s/manifest.go.
"""

import asyncio
import json
from collections.abc import Iterator

import yaml

from talos_stacks.clients.talos.gen.kubernetes_pb2 import ExtraManifest
from talos_stacks.clients.talos.machine_config import ManifestLoader
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.kubernetes.manifests import Object, has_manifests
from talos_stacks.simulator.machine.resources import kubernetes as resources
from talos_stacks.simulator.machine.resources.base import ResourceContext
from talos_stacks.simulator.machine.settings import DOWNLOAD, RETRY, Settings

_NAME = "k8s.ExtraManifestController"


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
        self.declared = list(_declared(session.settings)) if has_manifests(session) else []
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
            await session.clock.sleep(DOWNLOAD)
            if session.machine.fault("manifest-missing"):
                return f'error downloading "{manifest.url}": bad response code: 404'
            session.controller_log.write(_NAME, "INFO", f'downloaded manifest "{manifest.url}"')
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


def _declared(settings: Settings) -> Iterator[ExtraManifest]:
    cluster = settings.cluster
    names = {document.get("url"): document["name"] for document in settings.kind("KubeExternalManifestConfig")}
    for priority, urls in (
        ("05", section(section(cluster.get("network")).get("cni")).get("urls")),
        ("30", section(cluster.get("externalCloudProvider")).get("manifests")),
        ("99", cluster.get("extraManifests")),
    ):
        yield from (ExtraManifest(name=names.get(url, url), url=url, priority=priority) for url in urls or ())
    for inline in cluster.get("inlineManifests") or ():
        yield ExtraManifest(name=inline["name"], priority="99", inline_manifest=inline.get("contents"))


def _parse(text: str) -> Iterator[Object]:
    for document in filter(None, yaml.load_all(text, Loader=ManifestLoader)):
        if not section(document).get("kind"):
            raise ValueError(f"Object 'Kind' is missing in '{json.dumps(document)}'")
        yield from json.loads(json.dumps(document.get("items", [document]) or []))
