"""Find the secrets that a cluster or a foundation has in plaintext, under any key."""

from collections.abc import Collection, Iterator
from typing import Any

from talos_stacks.core.secrets.formats import assigns_password, has_secret_format
from talos_stacks.core.trees import children
from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.topology.introspection import KeyTree
from talos_stacks.topology.manifests import SECRET_REFERENCE

_STORE = "store it with `talos-stacks pulumi config set --secret NAME`"
_HINTS = {
    "hooks": f"{_STORE}, and call a script that reads it from a variable of rollout.hooks.secrets",
    "charts": f'{_STORE}, and write secret("NAME") here',
    "data": f'{_STORE}, and use {{{{ secret("NAME") }}}} in the patch',
}
"""By a key above the value."""


def find_plaintext_secrets(section: Any, keys: KeyTree, secret_names: Collection[str] = ()) -> Iterator[Finding]:
    """Yield a finding, without the value, for each certain secret. ``secret_names`` only refer to stack secrets."""
    for path in dict.fromkeys(_secret_paths((), section, keys, secret_names)):
        hint = next((_HINTS[key] for key in path if key in _HINTS), "remove it, because the file is not encrypted")
        yield Finding.at(path, NOTHING, "contains a plaintext secret", hint)


def has_plaintext_secret(value: Any) -> bool:
    """Return whether a config value without a schema has a certain secret at any depth."""
    return next(_secret_paths((), value, None, ()), None) is not None


def _secret_paths(path: Path, value: Any, keys: KeyTree | None, secret_names: Collection[str]) -> Iterator[Path]:
    """``keys`` is None in free-form data. Only there a key says what its value is: ours hold a secret's name."""
    if isinstance(value, str) and _has_secret(value):
        yield path
    if isinstance(value, list) and all(isinstance(item, str) for item in value) and _has_secret(" ".join(value)):
        # In a command, the argument before a value can say what it is.
        yield *path, next(index for index in range(len(value)) if _has_secret(" ".join(value[: index + 1])))
    known = {key: tree for key, tree, _ in keys.children(value)} if keys and not keys.is_free_form else {}
    for key, item in children(value):
        if _has_secret(str(key)):
            yield path
            continue
        if key not in known and isinstance(item, str | int) and item not in secret_names:
            name = value.get("name") if key == "value" else key
            if _has_secret(f"{name}={item}"):
                yield *path, key
        yield from _secret_paths((*path, key), item, known.get(key), secret_names)


def _has_secret(text: str) -> bool:
    text = SECRET_REFERENCE.sub("$(SECRET)", text)
    return has_secret_format(text) or assigns_password(text)
