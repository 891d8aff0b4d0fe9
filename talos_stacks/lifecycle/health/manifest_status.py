"""Check that a control plane has loaded the current content of its manifests, and has applied them.

One controller downloads all URLs in turn, and then parses the inline manifests. Until then, or if that fails, the old
content stays listed under the same name. Unchanged content leaves no trace in the resource.
"""

import re
from collections.abc import Container, Sequence
from dataclasses import replace
from urllib.parse import unquote

from talos_stacks.clients.talos import Client, decode
from talos_stacks.clients.talos.gen.kubernetes_pb2 import ExtraManifest, ExtraManifestsConfigSpec, ManifestStatusSpec
from talos_stacks.clients.talos.machine_config import describe_manifest, name_of, parse_objects
from talos_stacks.clients.talos.models import Resource
from talos_stacks.lifecycle.health import propagation
from talos_stacks.lifecycle.health.propagation import LogEntry, changed_since, is_recent
from talos_stacks.lifecycle.health.unmet import Unmet

_PERMANENT = (
    r"bad response code: 40[0-4]",
    r"error converting manifest to JSON(?:: yaml: line \d+)?",
    r"error loading JSON manifest into unstructured(?:: Object 'Kind' is missing)?",
    r"is invalid(?:: \[?[\w.\[\]]+: (?:\w+ value|Forbidden|Too long))?",
    r"\.[\w.]+: field not declared in schema",
)
_OTHERS = (
    r"error (?:downloading|updating manifests|getting inventory)",
    r"error creating (?:mapping for object )?[\w.-]*/\w+/\w+/[\w.:-]*\w",
    r'no matches for kind "\w+" in version "[\w./-]+"',
    r'namespaces "[\w-]+" not found',
    r'(?:failed calling|admission) webhook "[\w.-]+"(?: denied the request)?',
    r"bad response code: \d+",
    r"x509: [a-z ]+[a-z]",
    r"no such host|server misbehaving|connection refused|connection reset|network is unreachable|no route to host",
    r"i/o timeout|TLS handshake timeout|context deadline exceeded|is forbidden|failed to create typed patch object",
)
_QUOTABLE = re.compile("|".join((*_PERMANENT, *_OTHERS)))


def quotable_part(error: str) -> str:
    lines = (": ".join(dict.fromkeys(_QUOTABLE.findall(line))) for line in error.splitlines())
    return "; ".join(filter(None, lines))


def is_permanent(error: str) -> bool:
    """Return whether Talos's retries will fail in the same way."""
    return any(re.search(pattern, error) for pattern in _PERMANENT)


_LOADER, _APPLIER = "k8s.ExtraManifestController", "k8s.ManifestApplyController"
_FROM_CONFIG = re.compile(r"99-|\d+-\w+://")
"""Matches the IDs of the manifests that are not built into Talos."""


def is_built_in(manifest_id: str) -> bool:
    """Return whether a manifest is one of Talos's own, and not one that the config declares."""
    return not _FROM_CONFIG.match(manifest_id)


_URL_SECRETS = re.compile(r'(?<=://)[^/"]*@|[?#][^"]*')


def without_url_secrets(text: str) -> str:
    """Return a URL, or a line that quotes one, without the parts that Talos may redact: user, query and fragment."""
    return unquote(_URL_SECRETS.sub("", text)) if "://" in text else text


def _quotes(line: str, url: str) -> bool:
    return f'"{without_url_secrets(url)}"' in without_url_secrets(line)


async def manifest_faults(client: Client) -> list[Unmet]:
    """Return the manifests that a control plane has not loaded or not applied, and why. Raises TalosError."""
    return [*await unloaded_manifests(client), *await unapplied_manifests(client)]


async def unloaded_manifests(client: Client, shown: Container[str] | None = None) -> list[Unmet]:
    """Return the manifests that the node does not list as its config declares them. Raises TalosError.

    ``shown`` has the manifest names that are no secrets. By default, those are all but URLs.
    """
    config = next(iter((await _resources(client, "ExtraManifestsConfigs")).values()), None)
    if config is None:
        return []
    declared = {
        f"{it.priority}-{it.name}": it for it in ExtraManifestsConfigSpec.FromString(config.spec).extra_manifests
    }
    listed = await _resources(client, "Manifests")
    missing = [key for key in declared if key not in listed]
    suspects = [key for key, resource in listed.items() if _may_be_outdated(resource, declared.get(key), config)]
    if not (missing or suspects):
        return []
    log = await propagation.read_log(client, _LOADER)
    failure = _last_failure(log, config.changed)
    # A controller that is busy or failing logs regularly. After a quiet period, the content was already the same.
    if not await is_recent(client, max([config.changed, *(entry.time for entry in log)])):
        suspects = []
    progress = [entry.message for entry in log if entry.time > (failure.time if failure else config.changed)]
    unmet = []
    for key in (*missing, *suspects):
        name, manifest = describe_manifest(name_of(key), shown), declared.get(key)
        if manifest is None:
            unmet.append(_unmet(client, "Talos still lists a removed manifest", failure.error if failure else ""))
        elif key in missing or not any(_quotes(message, manifest.url) for message in progress):
            problem = f"Talos has not loaded {name if key in missing else f'the current content of {name}'}"
            unmet.append(_unmet(client, problem, _error_of(manifest, failure.error) if failure else ""))
    return sorted(unmet, key=lambda item: not item.final)


async def unapplied_manifests(client: Client) -> list[Unmet]:
    """Return why Talos has not created the objects of the manifests that it lists. Raises TalosError."""
    listed, statuses = await _resources(client, "Manifests"), await _resources(client, "ManifestStatuses")
    if not listed:
        return []
    applied = {
        key for status in statuses.values() for key in ManifestStatusSpec.FromString(status.spec).manifests_applied
    }
    log = await propagation.read_log(client, _APPLIER)
    failure = _last_failure(log, max(resource.changed for resource in listed.values()))
    is_failing = propagation.current_failure(log) is not None
    # The status keeps the name of a manifest whose new content fails.
    if applied >= listed.keys() and not (failure and is_failing and "error creating" in failure.error):
        return []
    unmet = _unmet(client, "Talos has not applied its manifests", failure.error if failure else "")
    if not (failure or applied):
        return [replace(unmet, hint="it applies them once etcd and the API server run")]
    return [replace(unmet, final=unmet.final and is_failing)]


async def _resources(client: Client, kind: str) -> dict[str, Resource]:
    return await client.resources("controlplane", f"{kind}.kubernetes.talos.dev")


def _may_be_outdated(resource: Resource, manifest: ExtraManifest | None, config: Resource) -> bool:
    if not changed_since(config, resource.changed):
        return False
    if manifest is None:
        return not is_built_in(resource.id)
    if manifest.inline_manifest:
        return decode.manifest(resource.spec) != parse_objects(manifest.inline_manifest)
    return manifest.name != manifest.url


def _last_failure(log: Sequence[LogEntry], since: float) -> LogEntry | None:
    return next((entry for entry in reversed(log) if entry.is_failure and entry.time >= since), None)


def _error_of(manifest: ExtraManifest, error: str) -> str:
    """Leave out the failed downloads of other manifests. Parse errors do not name their manifest."""
    lines = error.splitlines()
    own = [line for line in lines if manifest.url and _quotes(line, manifest.url)]
    return "\n".join(own or (line for line in lines if "error updating manifests" in line))


def _unmet(client: Client, problem: str, error: str) -> Unmet:
    hint = (
        "if a manifest or its URL is wrong, correct it and run `up` again;"
        f" `talosctl -n {client.address} logs controller-runtime` has Talos's full error"
    )
    quote = quotable_part(error)
    return Unmet(f"{problem}: {quote}" if quote else problem, hint, final=is_permanent(quote))
