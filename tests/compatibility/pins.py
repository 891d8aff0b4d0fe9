"""The pinned names in ``pinned/``: one per line, and only ever added."""

from pathlib import Path

FOLDER = Path(__file__).with_name("pinned")


def pinned(kind):
    file = FOLDER / f"{kind}.txt"
    return set(file.read_text().splitlines()) if file.exists() else set()


def add_pins(kind, names):
    (FOLDER / f"{kind}.txt").write_text("".join(f"{name}\n" for name in sorted(pinned(kind) | set(names))))


def json_keys(value, path):
    """Yield the path of every key in a JSON value. Keys that are data, such as node names, are left out."""
    if isinstance(value, list):
        for item in value:
            yield from json_keys(item, f"{path}[]")
    elif isinstance(value, dict):
        for key, item in value.items():
            if key.isalpha():
                yield f"{path}.{key}"
                if key not in ("set", "removed", "losses"):
                    yield from json_keys(item, f"{path}.{key}")
