"""Render the stack file and patches of an import, with the project's comments. Possible secrets become references."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from talos_stacks.core.secrets.formats import manifest_may_have_secret, without_certificates
from talos_stacks.findings import Path, secret_placeholder
from talos_stacks.machineconfig.embedded_yaml import has_only_yaml_characters
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machinery.structure import Scalar, Struct
from talos_stacks.machinery.yaml.editing import Annotated, Inline, annotate
from talos_stacks.machinery.yaml.spans import Comments, Span
from talos_stacks.migration import yaml_writer
from talos_stacks.migration.talos.derive_patches import patch_of, type_at
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.manifest_secrets import find_secret_spans, with_references
from talos_stacks.migration.talos.node_templates import IncludedFiles, is_long_text, is_manifest
from talos_stacks.migration.talos.public_values import has_random_word, is_public_value
from talos_stacks.migration.talos.source_patches import SourceDocument, SourcePatch, is_disabled_setting, scalar_text
from talos_stacks.migration.talos.topics import Placed
from talos_stacks.migration.yaml_writer import Expression, SecretReference, block
from talos_stacks.topology.secret_names import CLUSTER_CREDENTIALS, PROGRAM_CREDENTIALS
from talos_stacks.topology.stackfile import PARTS

_CONTROL_PLANE_TAINT = "node-role.kubernetes.io/control-plane"
_SCHEMATIC_LISTS = {"extensions": "officialExtensions", "extraKernelArgs": "extraKernelArgs"}
"""The list of a schematic that each key of an image replaces."""
_TOP_LEVEL_KEYS = ("machine", "cluster")
_PUBLIC_KEYS = frozenset(("acceptedCAs", "publicKey"))
"""The keys whose values are encoded like secrets, but are public."""
_LABEL_KEYS = ("path", "mountPath", "name")
"""The keys beside a text after which its file is named."""
_TYPE_KEYS = (("apiVersion",), ("kind",))
_OWN_KEYS = PROGRAM_CREDENTIALS.union(CLUSTER_CREDENTIALS, PARTS)
"""The config keys that the product reads for another purpose."""
_TEMPLATE_START = re.compile(r"\{(?=[{%#])")


def _comments_for(
    values: Any, settings: Sequence[Placed], used: set[tuple[SourceDocument, Path]]
) -> dict[Path, Comments]:
    """Return the comments for the document ``values``, which has ``settings``. Each one is added to ``used``."""
    found: dict[Path, Comments] = {}
    for source in dict.fromkeys(placed.source for placed in settings if placed.source):
        paths = source.paths_in(values)
        own = [placed for placed in settings if placed.source is source]
        foreign = [placed.setting.path for placed in settings if placed.source is not source]
        for path, comments in source.comments.items():
            subject = source.subject_of(path)
            carriers = [placed for placed in own if _overlap(placed.setting.path, subject)]
            if not carriers and source.patch.level == "node" and len(path) == 1:  # it may be about the node
                carriers = own
                subject = path
            if path not in paths or (source, path) in used or not carriers:
                continue
            if any(other is None or comments not in other.comments.values() for other in carriers[0].sources):
                continue  # it may be about only one of the nodes
            used.add((source, path))
            target = paths[_narrowed(path, subject, carriers[0].setting.path, foreign) if subject in paths else path]
            old = found.get(target, Comments())
            above = (*old.above, *comments.above, *([comments.beside] if old.beside else []))
            below = (*comments.below, *old.below)
            found[target] = replace(old, above=above, beside=old.beside or comments.beside, below=below)
    return found


def _overlap(first: Path, second: Path) -> bool:
    return all(a == b for a, b in zip(first, second, strict=False))


def _narrowed(path: Path, subject: Path, setting: Path, foreign: Sequence[Path]) -> Path:
    """Move a comment from a section toward its subject, until no setting from elsewhere is below it."""
    if not _overlap(path, subject):  # it is above the document's kind
        if not foreign:
            return path
        path = subject[:1]
    while len(path) < min(len(subject), len(setting)) and any(_overlap(path, other) for other in foreign):
        path = subject[: len(path) + 1]
    return path


_FIELDS: dict[str, tuple[tuple[str, ...], ...]] = {
    "nameservers": ((MAIN, "machine", "network", "nameservers"), ("ResolverConfig", "nameservers")),
    "timeServers": ((MAIN, "machine", "time", "servers"), ("TimeSyncConfig", "ntp", "servers")),
    "kubeProxy": ((MAIN, "cluster", "proxy", "disabled"), ("KubeProxyConfig", "enabled")),
    "discovery": ((MAIN, "cluster", "discovery", "enabled"), ("DiscoveryServiceConfig/default", "$patch")),
    "allowSchedulingOnControlPlanes": (
        (MAIN, "cluster", "allowSchedulingOnControlPlanes"),
        ("KubeNodeConfig", "taints", _CONTROL_PLANE_TAINT),
        (MAIN, "allowSchedulingOnControlPlanes"),
    ),
    "cni": ((MAIN, "cluster", "network", "cni"), ("KubeFlannelCNIConfig", "$patch"), (MAIN, "cniConfig")),
    **{
        key: ((MAIN, "cluster", "network", key), ("KubeNetworkConfig", key), (MAIN, in_talconfig))
        for key, in_talconfig in (
            ("podSubnets", "clusterPodNets"),
            ("serviceSubnets", "clusterSvcNets"),
            ("dnsDomain", "domain"),
        )
    },
}
"""The documents and paths that each stack key replaces. A key at the top of the main document is talconfig.yaml's."""


def _notes_on_key(key: str, patches: Iterable[SourcePatch]) -> list[str]:
    """Return the comments on the field that a stack key replaces, and on the parents that start with that field."""
    for document in _documents(patches):
        for title, *path in _FIELDS.get(key, ()):
            trail = document.trail(tuple(path)) if document.title == title else []
            if trail and (notes := list(_notes(document, trail[-1]))):
                return notes
    return []


def _comments_on_list(key: str, items: Sequence[str], patches: Iterable[SourcePatch]) -> dict[Path, Comments]:
    """Return the comments on a list of an image, at the empty path, and on each of its items, at its index."""
    found: dict[Path, Comments] = {}
    for document in _documents(patches) if key in _SCHEMATIC_LISTS else ():
        for span in document.root.walk():
            texts = list(map(scalar_text, span.children))
            if span.path[-1:] != (_SCHEMATIC_LISTS[key],) or sorted(texts) != sorted(items):
                continue
            paths: dict[Path, Path] = {(): span.path}
            for index, text in enumerate(texts):
                paths[items.index(text),] = (*span.path, index)
            found = {path: document.comments[own] for path, own in paths.items() if own in document.comments} | found
    return found


def _documents(patches: Iterable[SourcePatch]) -> Iterator[SourceDocument]:
    return (document for patch in patches for document in patch.documents)


def _notes(document: SourceDocument, field: Span) -> Iterator[str]:
    for path, comments in document.comments.items():
        if path[: len(field.path)] == field.path or document.subject_of(path)[: len(field.path)] == field.path:
            lines = (*comments.above, comments.beside, *comments.below)
            is_inside = path[: len(field.path)] == field.path and path != field.path
            yield from (line for line in lines if line and (is_inside or not is_disabled_setting(line)))


class SecretCollector:
    """Collects the values that must not be written to a file, and names each one."""

    def __init__(
        self,
        known: KnownSecrets | None = None,
        cluster: str = "",
        plaintext: Collection[str] = (),
        nodes: Collection[str] = (),
    ) -> None:
        """``cluster`` starts the names of the files that hold manifests and other long texts.

        ``plaintext`` has the names of the possible secrets that the user has declared public.
        ``nodes`` has the names of the nodes.
        """
        self._plaintext = plaintext
        self._names = {cluster, *nodes}
        self.values: dict[str, str] = {}
        self.known = known or KnownSecrets({})
        self.files = IncludedFiles(cluster)
        self._inclusions: dict[tuple[str, str], Expression | None] = {}

    def extract(self, title: str, path: Path, value: Any) -> Any:
        """Return a copy with references: to a stack secret for each possible secret, and to a file for a manifest."""
        if isinstance(value, dict):
            return {
                self._key(title, path, key): self._as_file(title, path, value, key)
                or self.extract(title, (*path, key), item)
                for key, item in value.items()
            }
        if isinstance(value, list):
            return [self.extract(title, (*path, index), item) for index, item in enumerate(value)]
        if path in _TYPE_KEYS or path[-1] == "$patch" or not isinstance(value, str | int | float) or value == "":
            return value
        text = str(value).lower() if isinstance(value, bool) else str(value)
        is_text = isinstance(value, str) and value not in ("true", "false") and not _PUBLIC_KEYS.intersection(path)
        if not (self.known.is_at(path, value) or (is_text and self._may_be_secret(title, path, text))):
            return value
        reference = self._hide(title, path, text)
        if isinstance(value, str):
            return reference
        is_free_form = not isinstance(type_at(title, path), Scalar)
        return replace(reference, is_number=True, tag=f"!!{type(value).__name__}" if is_free_form else "")

    def public_comments(self, lines: Iterable[str]) -> list[str]:
        """Return the lines of a comment that have no secret. A setting that is commented out can have one."""
        unknown = (line for line in lines if line and not self.known.names_in(line))
        return [line for line in unknown if not (manifest_may_have_secret(line) or has_random_word(line))]

    def public(self, comments: Comments) -> Comments:
        """Return the comments of an entry without the lines that may have a secret."""
        above, beside, below = map(self.public_comments, (comments.above, [comments.beside], comments.below))
        return Comments(tuple(above), "".join(beside), tuple(below))

    def _may_be_secret(self, title: str, path: Path, text: str) -> bool:
        """A manifest gets here only if its secrets cannot be separated from the rest."""
        is_public = not is_manifest(title, path) and is_public_value(title, path, text, self._names)
        return not (is_public or self._is_declared_public(title, path, text))

    def _is_declared_public(self, title: str, path: Path, text: str) -> bool:
        return _name_from(self._description(title, path)) in self._plaintext and not self.known.names_in(text)

    def _as_file(self, title: str, path: Path, section: Mapping[str, Any], key: str) -> Expression | None:
        """Move the value of a key to a file if it is a manifest or a long public text, and return its expression."""
        text = section[key]
        has_manifest = is_manifest(title, (*path, key))
        if not (isinstance(text, str) and text and (has_manifest or is_long_text(text))):
            return None
        label = next((section[own] for own in _LABEL_KEYS if isinstance(section.get(own), str)), key)
        name = key if self.known.names_in(label) else label
        if (name, text) not in self._inclusions:  # the search for secrets is slow, and a patch is written repeatedly
            if not has_only_yaml_characters(text):
                inclusion = None
            elif has_manifest:
                inclusion = self._manifest_file(name, text)
            elif self.known.names_in(text) or self._may_be_secret(title, (*path, key), without_certificates(text)):
                inclusion = None
            else:
                inclusion = self.files.add(name, ".txt", text)
            self._inclusions[name, text] = inclusion
        return self._inclusions[name, text]

    def _manifest_file(self, name: str, text: str) -> Expression | None:
        spans = find_secret_spans(text, self.known)
        if spans is None:
            return None
        spans = [span for span in spans if not self._is_declared_public(MAIN, span.words, span.value)]
        secrets = [self._hide(MAIN, span.words, span.value).name for span in spans]
        marked = with_references(text, spans, [*map(secret_placeholder, secrets)])
        return self.files.add(name, ".yaml", marked, secrets)

    def _key(self, title: str, path: Path, key: str) -> str | SecretReference:
        """Hide a key of a free-form map. A field of Talos's own may equal a secret by chance, but reveals nothing."""
        is_secret = not isinstance(type_at(title, path), Struct) and key != "$patch" and self.known.names_in(key)
        return self._hide(title, (*path, "key"), key) if is_secret else key

    def _hide(self, title: str, path: Path, value: str) -> SecretReference:
        """Store a value under its name in the encrypted file, or else under a name made of its path."""
        if (name := self.known.name_of(value)) and not self.known.names_in(name):
            return SecretReference(self._register(name.lower() if name.isupper() else name, value))
        if name and (stored := next((key for key, own in self.values.items() if own == value), None)):
            return SecretReference(stored)  # one encrypted value stays one secret
        return SecretReference(self._register(self._description(title, path), value))

    def _description(self, title: str, path: Path) -> str:
        parts = [*([] if title == MAIN else title.split("/", 1)), *(key for key in path if key not in _TOP_LEVEL_KEYS)]
        return " ".join(str(part) for part in parts if not self.known.names_in(part))

    def _register(self, description: str, value: str) -> str:
        name = _name_from(description)
        names = (name, *(f"{name}{number}" for number in range(2, len(self.values) + 3)))
        free: str = next(candidate for candidate in names if self.values.get(candidate, value) == value)
        self.values[free] = value
        return free


def _name_from(description: str) -> str:
    first, *words = re.findall(r"[A-Za-z0-9]+", description) or ["secret"]
    name = first + "".join(word[:1].upper() + word[1:] for word in words)
    own = name[:1].lower() + name[1:]
    return own if own[0].isalpha() and own not in _OWN_KEYS else f"secret{name[:1].upper()}{name[1:]}"


class PatchWriter:
    """Writes the patches of one scope, with each comment of the project's patches at most once."""

    def __init__(self, condition: str, secrets: SecretCollector) -> None:
        self._condition, self._secrets = condition, secrets
        self._used: set[tuple[SourceDocument, Path]] = set()

    def text(self, settings: Sequence[Placed]) -> str:
        """Return the text of one file. A deletion that makes way for a value precedes it as a document of its own."""
        documents = []
        for makes_way in (True, False):
            part = [placed for placed in settings if placed.makes_way == makes_way]
            for title, values in patch_of(placed.setting for placed in part).items():
                own = [placed for placed in part if placed.setting.title == title]
                documents.append("\n".join(self._document(title, values, own)))
        return "\n".join([self._condition, "\n---\n".join(documents), "{% endif %}"]) + "\n"

    def _document(self, title: str, values: Any, settings: Sequence[Placed]) -> Iterator[str]:
        if first := next((placed.source for placed in settings if placed.source), None):
            values = first.in_order(values)
        found = _comments_for(values, settings, self._used)
        comments = {path: _escaped(self._secrets.public(own)) for path, own in found.items()}
        return block(_with_comments((), values, self._secrets.extract(title, (), values), comments))


def _escaped(comments: Comments) -> Comments:
    def escape(line: str) -> str:
        return _TEMPLATE_START.sub("{{ '{' }}", line)

    return Comments(tuple(map(escape, comments.above)), escape(comments.beside), tuple(map(escape, comments.below)))


def _with_comments(path: Path, plain: Any, value: Any, comments: Mapping[Path, Comments]) -> Any:
    """Attach comments to ``value``, which is ``plain`` with references in place of its secret values and keys."""
    if isinstance(plain, dict):
        pairs = zip(plain.items(), value.items(), strict=True)
        value = {name: _with_comments((*path, key), old, new, comments) for (key, old), (name, new) in pairs}
    elif isinstance(plain, list):
        value = [_with_comments((*path, index), old, value[index], comments) for index, old in enumerate(plain)]
    return Annotated(value, comments[path]) if path in comments else value


def stack_file(
    cluster: Mapping[str, Any], sources: Sequence[SourcePatch] = (), secrets: SecretCollector | None = None
) -> str:
    """Return the text of the stack file. A key has the comments of the setting that it replaces in ``sources``."""

    collector = secrets or SecretCollector()

    def annotated(key: str, value: Any) -> Any:
        lines = collector.public_comments(_notes_on_key(key, sources))
        return Annotated(value, Comments(tuple(lines))) if lines else value

    def annotated_image(image: Mapping[str, Any]) -> Any:
        comments = {
            (key, *path): collector.public(own)
            for key, value in image.items()
            for path, own in _comments_on_list(key, value, sources).items()
        }
        return annotate(image, comments)

    short = {
        "network": {key: annotated(key, value) for key, value in cluster["network"].items()},
        "images": {name: annotated_image(image) for name, image in cluster.get("images", {}).items()},
        "nodes": [{key: _inline(value) for key, value in node.items()} for node in cluster["nodes"]],
        **{key: Inline(cluster[key]) for key in ("secrets", "platform")},
    }
    known = {key: short.get(key, annotated(key, value)) for key, value in cluster.items() if value not in ([], None)}
    return yaml_writer.stack_file(
        [f"{cluster['name']}: an existing cluster, imported by `talos-stacks import`."], known
    )


def _inline(value: Any) -> Any:
    return Inline(value) if isinstance(value, dict) and value else value
