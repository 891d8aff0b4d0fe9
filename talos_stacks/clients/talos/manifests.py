"""The bootstrap manifests of a control plane: which its configuration names, and what Talos's own are made from."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import yaml

_Loader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_INLINE, _FETCHED = "KubeInlineManifestConfig", "KubeExternalManifestConfig"
_SETTINGS = (
    ("cluster", "controlPlane", "endpoint"),
    ("cluster", "coreDNS"),
    ("cluster", "network"),
    ("cluster", "proxy"),
    ("cluster", "token"),
    ("machine", "features", "kubernetesTalosAPIAccess"),
)
_KINDS = frozenset(
    (*("KubeCoreDNSConfig", "KubeFlannelCNIConfig", "KubeNetworkConfig", "KubeProxyConfig"), "KubeTalosAPIAccessConfig")
)


@dataclass(frozen=True)
class Declared:
    """What a configuration says of manifests; all of it may hold secrets.

    ``manifests`` has the text of each inline manifest by its name, and the URL of each that Talos fetches; where that
    has no name of its own, it is named by its URL. ``settings`` is what decides about Talos's own manifests.
    """

    manifests: Mapping[str, str] = field(repr=False)
    settings: str = field(repr=False)


def declared(configuration: str) -> Declared:
    """Read a configuration, in either form that it may have."""
    documents = [each for each in yaml.load_all(configuration, Loader=_Loader) if isinstance(each, dict)]
    settings = [each for document in documents for each in _settings(document)]
    manifests = dict(pair for document in documents for pair in _manifests(document))
    return Declared(manifests, json.dumps(settings, sort_keys=True, default=str))


def name_of(manifest: str) -> str:
    """Return the name in the id of a manifest on a machine: in front of it is when Talos makes it, such as 99."""
    return manifest.partition("-")[2]


def _manifests(document: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    match document.get("kind"):
        case None:
            yield from _of_cluster(document.get("cluster") or {})
        case kind if kind == _INLINE:
            yield document["name"], document.get("manifest") or ""
        case kind if kind == _FETCHED:
            yield document["name"], document.get("url") or ""


def _of_cluster(cluster: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for each in cluster.get("inlineManifests") or ():
        if each.get("contents"):
            yield each["name"], each["contents"]
    cni = (cluster.get("network") or {}).get("cni") or {}
    provider = cluster.get("externalCloudProvider") or {}
    for url in (*(cluster.get("extraManifests") or ()), *(cni.get("urls") or ()), *(provider.get("manifests") or ())):
        yield url, url


def _settings(document: Mapping[str, Any]) -> Iterator[Any]:
    if document.get("kind") in _KINDS:
        yield document
    elif document.get("kind") is None:
        for path in _SETTINGS:
            value: Any = document
            for step in path:
                value = value.get(step) if isinstance(value, dict) else None
            yield value


def objects_of(text: str) -> list[str]:
    """Return the objects of an inline manifest as people name them; none where it cannot be read."""
    try:
        documents = [each for each in yaml.load_all(text, Loader=_Loader) if isinstance(each, dict)]
    except yaml.YAMLError:
        return []
    found = [each for document in documents for each in document.get("items") or (document,)]
    return [_named(each) for each in found if isinstance(each, dict) and isinstance(each.get("metadata"), dict)]


def _named(wanted: Mapping[str, Any]) -> str:
    metadata = wanted["metadata"]
    return f"{wanted.get('kind')} {'/'.join(str(metadata[key]) for key in ('namespace', 'name') if metadata.get(key))}"
