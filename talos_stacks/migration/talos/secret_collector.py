"""Replace each possible secret of an import with a reference to a secret of the stack."""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any

from talos_stacks.core.secrets.formats import manifest_may_have_secret, without_certificates
from talos_stacks.core.secrets.public import has_random_word
from talos_stacks.findings import Path, secret_placeholder
from talos_stacks.machineconfig.embedded_yaml import has_only_yaml_characters
from talos_stacks.machineconfig.paths import MAIN, type_at
from talos_stacks.machineconfig.public_values import is_public_value
from talos_stacks.machinery.structure import Scalar, Struct
from talos_stacks.machinery.yaml.spans import Comments
from talos_stacks.migration.talos.included_files import IncludedFiles, is_long_text, is_manifest
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.manifest_secrets import find_secret_spans, with_references
from talos_stacks.migration.yaml_writer import Expression, SecretReference
from talos_stacks.topology.secret_names import CLUSTER_CREDENTIALS, PROGRAM_CREDENTIALS
from talos_stacks.topology.stackfile import PARTS

_TOP_LEVEL_KEYS = ("machine", "cluster")
_PUBLIC_KEYS = frozenset(("acceptedCAs", "publicKey"))
"""The keys whose values are encoded like secrets, but are public."""
_LABEL_KEYS = ("path", "mountPath", "name")
"""The keys beside a text after which its file is named."""
_TYPE_KEYS = (("apiVersion",), ("kind",))
_OWN_KEYS = PROGRAM_CREDENTIALS.union(CLUSTER_CREDENTIALS, PARTS)
"""The config keys that the product reads for another purpose."""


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
