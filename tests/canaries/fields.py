"""Every place of a machine config that takes a string, each with a patch that puts a secret there."""

import base64
import json
from dataclasses import dataclass

from talos_stacks.machinery.structure import DOCUMENTS, V1ALPHA1, AnyMap, ListOf, MapOf, Scalar
from tests.versions import KUBERNETES

_HERE = "@here@"
_TYPED = {
    "address": ("198.51.{0}.{1}", "2001:DB8:0:0::{0}:{1}"),
    "addressport": ("198.51.{0}.{1}:4711", "[2001:db8::{0}:{1}]:47"),
    "prefix": ("198.51.{0}.{1}/32", "2001:DB8::{0}:{1}/128"),
    "mac": ("02:ca:00:00:{0:02x}:{1:02x}", "0A:CA:FE:FE:{0:02X}:{1:02X}"),
    "duration": ("7{0:03}{1:03}s", "9{0}h{1}m47s"),
    "url": ("https://canary{0}x{1}.example/", "https://zz-canary{0}x{1}.example:4711/a/longer/path"),
    "cel": ("'canary{0}x{1}' != ''", 'size("zz-canary{0}x{1}-longer") > 1'),
}
"""Two valid values of different length and shape for each Talos type that has a format."""
_TEXTS = ("canary{0}x{1}", "zzcanary{0}x{1}")
_INVALID = ('!canary{0}x{1}\n"ö<|>\\', "{{canary{0}x{1}:\n\t- ä' canary: [")
_STRING_TYPES = {"string", "arg", "base64", *_TYPED}
_MANIFEST = (
    "apiVersion: v1\nkind: {kind}\nmetadata:\n  name: {name}\n  namespace: {namespace}\n{data}:\n  {key}: {value}\n"
)
_OBJECT = {"name": "own", "namespace": "default", "key": "entry", "value": "plain"}


@dataclass(frozen=True)
class Field:
    """A place for a secret. ``document`` is the patch, with a marker there."""

    number: int
    title: str
    type_name: str
    document: str

    @property
    def secret(self):
        return f"own{self.number}"

    @property
    def file(self):
        return f"patches/controlplane/80-{self.secret}.yaml.j2"

    @property
    def is_name(self):
        """Whether the secret is a map key or a name."""
        return self.title.endswith((".KEY", "Config.name"))

    @property
    def patch(self):
        return self.document.replace(_HERE, f'{{{{ secret("{self.secret}") }}}}').replace("@name@", f"n{self.number}")

    def value(self, variant, *, is_valid=True):
        """Return one of two values that no other field has."""
        formats = _TYPED.get(self.type_name, _TEXTS) if is_valid else _INVALID
        text = formats[variant].format(100 + self.number // 100, 100 + self.number % 100)
        if is_valid and self.title.endswith(".image"):
            return f"{text}:{KUBERNETES}"
        return base64.b64encode(text.encode()).decode() if self.type_name == "base64" and is_valid else text


def fields_of(release, *, main):
    """Return the fields of a Talos release: those of the main document, or those of all kinds."""
    found = []
    for kind, struct in {"": V1ALPHA1}.items() if main else DOCUMENTS.items():
        if struct.since > release:
            continue
        header = {"apiVersion": "v1alpha1", "kind": kind} if kind else {}
        if "name" in struct.at(release):
            header["name"] = "@name@"
        for path, type_name, tree in _places(struct, release):
            if path not in (".apiVersion", ".kind"):
                found.append((f"{kind}{path}", type_name, header | tree))
    for title, text in _manifests():
        inline = {"cluster": {"inlineManifests": [{"name": "@name@", "contents": text}]}}
        typed = {"apiVersion": "v1alpha1", "kind": "KubeInlineManifestConfig", "name": "@name@", "manifest": text}
        found.append((title, "string", inline if main else typed))
    # Line breaks keep two closing braces from ending a Jinja expression.
    return [Field(number, *item[:2], json.dumps(item[2], indent=1)) for number, item in enumerate(found)]


def _places(kind, release):
    """Yield the path and type of each string below a type, and a value that has only that string."""
    if isinstance(kind, Scalar):
        if kind.name in _STRING_TYPES:
            yield "", kind.name, _HERE
    elif isinstance(kind, AnyMap):
        yield ".KEY", "string", {_HERE: "plain"}
        yield ".*", "string", {"@name@": _HERE}
    elif isinstance(kind, ListOf):
        yield from ((f"[]{path}", name, [tree]) for path, name, tree in _places(kind.item, release))
    elif isinstance(kind, MapOf):
        below = list(_places(kind.item, release))
        plain = json.loads(json.dumps(below[0][2]).replace(_HERE, "plain")) if below else True
        yield ".KEY", "string", {_HERE: plain}
        yield from ((f".*{path}", name, {"@name@": tree}) for path, name, tree in below)
    else:
        for key, field in kind.at(release).items():
            yield from ((f".{key}{path}", name, {key: tree}) for path, name, tree in _places(field.type, release))


def _manifests():
    for kind, data in (("ConfigMap", "data"), ("Secret", "stringData")):
        for part in _OBJECT:
            parts = _OBJECT | {"name": "@name@", part: _HERE}
            yield f"the {part} of a {kind}", _MANIFEST.format(kind=kind, data=data, **parts)
