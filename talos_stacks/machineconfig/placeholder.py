"""Secret placeholders. Templates render a placeholder, and the real value is substituted as the last step.

A placeholder has only letters and digits, so it is valid in YAML, JSON, base64 and keys. It encodes the secret's name
and how many times ``| flow`` has quoted it, so that any value can be escaped correctly when it is substituted.
"""

import base64
import json
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import lru_cache

from talos_stacks.findings import Finding, secret_placeholder
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machinery import Bundle, generate_secrets
from talos_stacks.machinery.secrets import KEY_PAIR_NAMES, STRING_PATHS, encode_pem
from talos_stacks.machinery.structure import DOCUMENTS, V1ALPHA1, ListOf, MapOf, Scalar, Struct, Type
from talos_stacks.machinery.yaml.load import PLAIN, MappingNode, Node, ScalarNode, SequenceNode, compose
from talos_stacks.releases.talos_features import FAST_SECRETS_CONTRACT

_PREFIX = "s3cr3t7x"
_PLACEHOLDER = re.compile(rf"{_PREFIX}((?:[0-9a-f]{{2}})+)(?:zz)?L([0-9])")
_MARK = re.compile(r"<secret [\w-]+>")
_PEM_START = "-----BEGIN "
_PEM_BLOCK = re.compile(rf"\|\n( +)({_PEM_START}.*(?:\n\1.+)*)")
"""A certificate or key as documents store it: a PEM block scalar rather than base64."""
_PROPERTIES = re.compile(r"(?:[&!]\S*\s+)*")
"""A YAML anchor or tag before a value."""
_NOT_IN_YAML = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")
"""Characters that JSON leaves unescaped, but that YAML forbids or treats as line breaks."""
_UNQUOTED = frozenset(("bool", "int", "int32", "uint", "uint8", "uint16", "uint32", "uint64", "filemode", "ports"))
"""The scalar types that Talos cannot decode from a quoted string."""
_NUMBER = re.compile(r"[-+]?[0-9][0-9xob_]*|true|false")
_MAX_QUOTE_DEPTH = 9


@lru_cache(maxsize=1)
def placeholder_bundle() -> Bundle:
    """Return throwaway machine secrets that stand in for the real ones. They are generated once per process."""
    return generate_secrets(str(FAST_SECRETS_CONTRACT))


def placeholder(name: str, quoted: int = 0) -> str:
    """Return the placeholder for ``secret(name)``, quoted ``quoted`` times. Its length is valid for base64."""
    code = name.encode().hex()
    return f"{_PREFIX}{code}{'' if len(code) % 4 else 'zz'}L{quoted}"


def has_only_yaml_characters(text: str) -> bool:
    """Return whether YAML reads a text unchanged once it is quoted as JSON."""
    return not _NOT_IN_YAML.search(text)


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
    """Return whether a text contains a secret placeholder."""
    return _PREFIX in text


def has_encoded_placeholder(text: str) -> bool:
    """Return whether a text contains a base64-encoded placeholder at any alignment. That cannot be substituted."""
    return any(base64.b64encode(_PREFIX[offset : offset + 6].encode()).decode() in text for offset in range(3))


def increment_quote_depth(text: str) -> str:
    """Increment the quote depth of every placeholder in a text that was just encoded as JSON."""
    if _PREFIX not in text:
        return text
    return _PLACEHOLDER.sub(
        lambda match: placeholder(_secret_name(match), min(int(match[2]) + 1, _MAX_QUOTE_DEPTH)), text
    )


def with_markers(text: str) -> str:
    """Replace placeholders with readable markers, such as ``<secret registryPassword>``."""
    return _PLACEHOLDER.sub(lambda match: secret_placeholder(_secret_name(match)), text) if _PREFIX in text else text


def is_marker(text: str) -> bool:
    """Return whether a text is exactly one secret marker."""
    return _MARK.fullmatch(text) is not None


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
    """Return a finding with its placeholders replaced by markers."""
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
    return _rewrite_scalars(text, lambda node, kind, source: _format_scalar(node, kind, source, values))


def replace_secret_scalars(text: str, replacement: Callable[[ScalarNode, Type | None], str | None]) -> str:
    """Replace whole scalars that contain a placeholder, given their Talos type, or keep those that get None."""

    def rewrite(node: ScalarNode, kind: Type | None, source: str) -> str:
        new = replacement(node, kind)
        anchors = re.findall(r"&\S+ ", _properties(source))
        return source if new is None else "".join(anchors) + new + "\n" * source.count("\n")

    return _rewrite_scalars(text, rewrite)


def secrets_in(text: str) -> list[str]:
    """Return the names of the secrets whose placeholders a text has."""
    return [_secret_name(match) for match in _PLACEHOLDER.finditer(text)]


def _rewrite_scalars(text: str, rewrite: Callable[[ScalarNode, Type | None, str], str]) -> str:
    if _PREFIX not in text:
        return text
    scalars = (scalar for root in compose(text) for scalar in _scalars(root, _kind_of(root)))
    by_offset = {  # aliases are skipped
        node.start_mark.index: (node, kind) for node, kind in scalars if not text.startswith("*", node.start_mark.index)
    }
    for _, (node, kind) in sorted(by_offset.items(), reverse=True):
        if _PREFIX in node.value:
            start, end = node.start_mark.index, node.end_mark.index
            text = text[:start] + rewrite(node, kind, text[start:end]) + text[end:]
    return text


def _properties(source: str) -> str:
    match = _PROPERTIES.match(source)
    return match[0] if match else ""


def child_type_of(kind: Type | None, key: str | int) -> Type | None:
    """Return the Talos type at a key of a struct, map or list, or None if it is unknown."""
    if isinstance(kind, Struct):
        field = kind.by_name.get(str(key))
        return field.type if field else None
    return kind.item if isinstance(kind, ListOf | MapOf) else None


def _format_scalar(node: ScalarNode, kind: Type | None, source: str, values: Mapping[str, str]) -> str:
    before = _properties(source)
    in_quotes = source[len(before) : len(before) + 1] == '"'
    value = _PLACEHOLDER.sub(lambda match: _escaped_value(match, values, in_quotes), node.value)
    if isinstance(kind, Scalar) and kind.name in _UNQUOTED and node.tag == PLAIN and _NUMBER.fullmatch(value):
        return before + value
    return f"{before}{_quoted(value)}" + "\n" * (source.count("\n") - before.count("\n"))


def _quoted(value: str) -> str:
    """Quote a string so that it is valid in both JSON and YAML, since an inline manifest is parsed as YAML again."""
    return _NOT_IN_YAML.sub(lambda match: f"\\u{ord(match[0]):04x}", json.dumps(value, ensure_ascii=False))


def _escaped_value(match: re.Match[str], values: Mapping[str, str], in_quotes: bool) -> str:
    """Return a secret's value, escaped once per quote level, minus the level that the YAML parser removed."""
    if _secret_name(match) not in values:
        return match[0]
    value = values[_secret_name(match)]
    for _ in range(int(match[2]) - in_quotes):
        value = _quoted(value)[1:-1]
    return value


def _secret_name(match: re.Match[str]) -> str:
    return bytes.fromhex(match[1]).decode(errors="replace")


def _kind_of(root: Node) -> Type | None:
    if not isinstance(root, MappingNode):
        return None
    kinds = (value.value for key, value in root.value if key.value == "kind" and isinstance(value, ScalarNode))
    kind = next(kinds, "")
    return DOCUMENTS.get(kind) if kind else V1ALPHA1


def _scalars(node: Node, kind: Type | None) -> Iterator[tuple[ScalarNode, Type | None]]:
    """Yield every scalar with its Talos type. Keys have no type."""
    if isinstance(node, ScalarNode):
        yield node, kind
    elif isinstance(node, SequenceNode):
        for index, item in enumerate(node.value):
            yield from _scalars(item, child_type_of(kind, index))
    elif isinstance(node, MappingNode):
        for key, value in node.value:
            yield from _scalars(key, None)
            name = key.value if isinstance(key, ScalarNode) else ""
            yield from _scalars(value, child_type_of(kind, name))
