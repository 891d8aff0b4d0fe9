"""Secret placeholders. Templates render a placeholder, and the real value is substituted as the last step.

A placeholder has only letters and digits, so it is valid in YAML, JSON, base64 and keys. It encodes the secret's name
and how many times ``| flow`` has quoted it, so that any value can be escaped correctly when it is substituted.
"""

import base64
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache, partial

from talos_stacks.findings import Finding, Path, secret_placeholder
from talos_stacks.machineconfig.embedded_yaml import fill_yaml, properties_of, quoted
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machinery import Bundle, generate_secrets
from talos_stacks.machinery.releases.talos_features import FAST_SECRETS_CONTRACT
from talos_stacks.machinery.secrets import KEY_PAIR_NAMES, STRING_PATHS, encode_pem
from talos_stacks.machinery.structure import DOCUMENTS, V1ALPHA1, ListOf, MapOf, Scalar, Struct, Type
from talos_stacks.machinery.yaml.load import PLAIN, MappingNode, Node, ScalarNode, SequenceNode, compose

_PREFIX = "s3cr3t7x"
_PLACEHOLDER = re.compile(rf"{_PREFIX}((?:[0-9a-f]{{2}})+)(?:zz)?[LS]([0-9])")
_SOURCE_PLACEHOLDER = re.compile(rf"{_PREFIX}[0-9a-fz]+S")
_MARK = re.compile(r"<secret [\w-]+>")
_PEM_START = "-----BEGIN "
_PEM_BLOCK = re.compile(rf"\|\n( +)({_PEM_START}.*(?:\n\1.+)*)")
"""A certificate or key as documents store it: a PEM block scalar rather than base64."""
_UNQUOTED = frozenset(
    ("bool", "int", "int32", "uint", "uint8", "uint16", "uint32", "uint64", "filemode", "octalmode", "ports")
)
"""The scalar types that Talos cannot decode from a quoted string."""
_NUMBER = re.compile(r"[-+]?[0-9][0-9xob_]*|true|false")
_MAX_QUOTE_DEPTH = 9


@lru_cache(maxsize=1)
def placeholder_bundle() -> Bundle:
    """Return throwaway machine secrets that stand in for the real ones. They are generated once per process."""
    return generate_secrets(str(FAST_SECRETS_CONTRACT))


def placeholder(name: str, depth: int = 0) -> str:
    """Return the placeholder for ``secret(name)``, quoted ``depth`` times. Its length is valid for base64."""
    code = name.encode().hex()
    return f"{_PREFIX}{code}{'' if len(code) % 4 else 'zz'}L{depth}"


def as_source(text: str) -> str:
    """Mark a placeholder as that of a secret which the import of release 0.11.0 may have stored as YAML source."""
    return f"{text[:-2]}S{text[-1]}"


def read_placeholder(text: str) -> tuple[str, bool] | None:
    """Return the secret's name and whether it is quoted, if a text is exactly one placeholder."""
    match = _PLACEHOLDER.fullmatch(text)
    return (_secret_name(match), match[2] != "0") if match else None


def placeholders_like(bundle: Bundle) -> Bundle:
    """Return placeholder secrets with the same shape as ``bundle``: its empty values stay empty."""
    placeholders = placeholder_bundle()
    return replace(
        placeholders,
        secretbox_encryption_secret=bundle.secretbox_encryption_secret and placeholders.cluster_secret,
        aescbc_encryption_secret=bundle.aescbc_encryption_secret and placeholders.cluster_secret,
    )


def has_placeholder(text: str) -> bool:
    return _PREFIX in text


def has_encoded_placeholder(text: str) -> bool:
    """Return whether a text contains a base64-encoded placeholder at any alignment. That cannot be substituted."""
    return any(base64.b64encode(_PREFIX[offset : offset + 6].encode()).decode() in text for offset in range(3))


def increment_quote_depth(text: str) -> str:
    if _PREFIX not in text:
        return text
    return _PLACEHOLDER.sub(lambda match: f"{match[0][:-1]}{min(int(match[2]) + 1, _MAX_QUOTE_DEPTH)}", text)


def with_markers(text: str) -> str:
    """Replace placeholders with readable markers, such as ``<secret registryPassword>``."""
    return _PLACEHOLDER.sub(lambda match: secret_placeholder(_secret_name(match)), text) if _PREFIX in text else text


def is_marker(text: str) -> bool:
    return _MARK.fullmatch(text) is not None


def markers_in(text: str) -> list[str]:
    return _MARK.findall(text)


def has_marker(text: str) -> bool:
    """Return whether a text contains the marker of a secret or of a machine secret."""
    return "<" in text and (_MARK.search(text) is not None or any(name in text for _, name in _marks()))


def machine_secrets(bundle: Bundle) -> Iterator[tuple[str, str]]:
    """Yield each machine secret as it appears in a config, with the marker to show instead."""
    for attribute, name in KEY_PAIR_NAMES.items():
        pair = getattr(bundle, attribute)
        for part, pem in (("crt", pair.crt), ("key", pair.key)):
            if pem:
                yield encode_pem(pem), f"<certs.{name}.{part}>"
    for attribute, path in STRING_PATHS.items():
        if value := str(getattr(bundle, attribute)):
            yield value, f"<{'.'.join(path)}>"


def with_all_markers(text: str) -> str:
    """Replace the placeholders of both secrets and machine secrets with markers, such as ``<certs.os.key>``."""
    if text.startswith(_PEM_START) and (marker := dict(_marks()).get(encode_pem(text))):
        return marker  # a document has as PEM text what a v1alpha1 field has in base64
    shortest, _ = _marks()[-1]
    if len(text) >= len(shortest):
        text = _PEM_BLOCK.sub(_mask_pem_block, text)
        for value, name in _marks():
            text = text.replace(value, name)
    return with_markers(text)


def _mask_pem_block(match: re.Match[str]) -> str:
    indent, pem = match.groups()
    return dict(_marks()).get(encode_pem(pem.replace(f"\n{indent}", "\n") + "\n"), match[0])


@lru_cache(maxsize=1)
def _marks() -> tuple[tuple[str, str], ...]:
    return tuple(sorted(machine_secrets(placeholder_bundle()), key=lambda pair: -len(pair[0])))


def finding_with_markers(finding: Finding) -> Finding:
    location = finding.location
    if not any(
        map(has_placeholder, (finding.message, finding.hint, finding.value, location.document, repr(location.path)))
    ):
        return finding
    return replace(
        finding,
        location=replace(
            location,
            document=with_markers(location.document),
            path=tuple(with_markers(part) if isinstance(part, str) else part for part in location.path),
        ),
        message=with_markers(finding.message),
        hint=with_markers(finding.hint),
        value=with_markers(finding.value),
    )


def resolve_patch_secrets(patch: Patch, values: Mapping[str, str]) -> Patch:
    """Return a patch with its secrets substituted and its line numbers unchanged. ``values`` must have them all.

    Only the secrets that the patch has passed to ``secret()`` count. Anyone can write the placeholder of another one.
    """
    if not patch.is_secret:
        return patch
    own = {name: value for name, value in values.items() if name in patch.secrets}
    return replace(patch, text=substitute_secrets(patch.text, own))


def substitute_secrets(text: str, values: Mapping[str, str]) -> str:
    """Substitute secret values for the placeholders in YAML text. Each value is inserted as an exact string.

    A scalar that contains a secret is quoted, except for a number or boolean in a field of that type. Line numbers do
    not change. Placeholders that are not in ``values`` are kept. Raises ConfigError if the text is not valid YAML.
    """
    return _rewrite_scalars(text, partial(_format_scalar, _Filling(values)))


def substitute_in_manifest(text: str, values: Mapping[str, str]) -> str:
    """Substitute secret values in a manifest, as ``substitute_secrets`` does in the manifests of a patch."""
    return fill_yaml(text, _Filling(values))


def is_manifest_path(path: Path) -> bool:
    """Return whether a path in a document of a patch holds an inline manifest. An EtcFileConfig has a file instead."""
    return path[-1:] == ("manifest",) or (len(path) > 1 and path[-1] == "contents")


def replace_secret_scalars(text: str, replacement: Callable[[ScalarNode, Type | None], str | None]) -> str:
    """Replace whole scalars that contain a placeholder, given their Talos type, or keep those that get None."""

    def rewrite(node: ScalarNode, kind: Type | None, _path: Path, source: str) -> str:
        new = replacement(node, kind)
        anchors = re.findall(r"&\S+ ", properties_of(source))
        return source if new is None else "".join(anchors) + new + "\n" * source.count("\n")

    return _rewrite_scalars(text, rewrite)


def secrets_in(text: str) -> list[str]:
    return [_secret_name(match) for match in _PLACEHOLDER.finditer(text)]


def _rewrite_scalars(text: str, rewrite: Callable[[ScalarNode, Type | None, Path, str], str]) -> str:
    if _PREFIX not in text:
        return text
    scalars = (scalar for root in compose(text) for scalar in _scalars(root, _kind_of(root), ()))
    # Aliases are skipped.
    by_offset = {
        found[0].start_mark.index: found for found in scalars if not text.startswith("*", found[0].start_mark.index)
    }
    for _, (node, kind, path) in sorted(by_offset.items(), reverse=True):
        if _PREFIX in node.value:
            start, end = node.start_mark.index, node.end_mark.index
            text = text[:start] + rewrite(node, kind, path, text[start:end]) + text[end:]
    return text


def child_type_of(kind: Type | None, key: str | int) -> Type | None:
    """Return the Talos type at a key of a struct, map or list, or None if it is unknown."""
    if isinstance(kind, Struct):
        own = kind.by_name.get(str(key))
        return own.type if own else None
    return kind.item if isinstance(kind, ListOf | MapOf) else None


@dataclass(frozen=True)
class _Filling:
    """Secret values by name. ``unquoted`` counts the levels of quotes that parsers have removed from the text."""

    values: Mapping[str, str] = field(repr=False)
    unquoted: int = 0

    def is_in(self, text: str) -> bool:
        return has_placeholder(text)

    def may_be_source(self, text: str) -> bool:
        return bool(_SOURCE_PLACEHOLDER.search(text))

    def fill(self, text: str) -> str:
        return _PLACEHOLDER.sub(self._escaped_value, text)

    def within(self, node: ScalarNode) -> _Filling:
        return replace(self, unquoted=self.unquoted + (node.style == '"'))

    def _escaped_value(self, match: re.Match[str]) -> str:
        if _secret_name(match) not in self.values:
            return match[0]
        value = self.values[_secret_name(match)]
        for _ in range(int(match[2]) - self.unquoted):
            value = quoted(value)[1:-1]
        return value


def _format_scalar(filling: _Filling, node: ScalarNode, kind: Type | None, path: Path, source: str) -> str:
    before = properties_of(source)
    inner = filling.within(node)
    value = fill_yaml(node.value, inner) if is_manifest_path(path) else inner.fill(node.value)
    if isinstance(kind, Scalar) and kind.name in _UNQUOTED and node.tag == PLAIN and _NUMBER.fullmatch(value):
        return before + value
    return f"{before}{quoted(value)}" + "\n" * (source.count("\n") - before.count("\n"))


def _secret_name(match: re.Match[str]) -> str:
    return bytes.fromhex(match[1]).decode(errors="replace")


def _kind_of(root: Node) -> Type | None:
    if not isinstance(root, MappingNode):
        return None
    kinds = (value.value for key, value in root.value if key.value == "kind" and isinstance(value, ScalarNode))
    kind = next(kinds, "")
    return DOCUMENTS.get(kind) if kind else V1ALPHA1


def _scalars(node: Node, kind: Type | None, path: Path) -> Iterator[tuple[ScalarNode, Type | None, Path]]:
    """Yield every scalar with its Talos type and its path. Keys have neither."""
    if isinstance(node, ScalarNode):
        yield node, kind, path
    elif isinstance(node, SequenceNode):
        for index, item in enumerate(node.value):
            yield from _scalars(item, child_type_of(kind, index), (*path, index))
    elif isinstance(node, MappingNode):
        for key, value in node.value:
            yield from _scalars(key, None, ())
            name = key.value if isinstance(key, ScalarNode) else ""
            yield from _scalars(value, child_type_of(kind, name), (*path, name))
