"""The pinned names in ``pinned/``: one per line. ``surface`` says which of them may be removed."""

from pathlib import Path

FOLDER = Path(__file__).with_name("pinned")


def pinned(kind):
    file = FOLDER / f"{kind}.txt"
    return set(file.read_text().splitlines()) if file.exists() else set()


def add_pins(kind, names):
    write_pins(kind, pinned(kind) | set(names))


def write_pins(kind, names):
    (FOLDER / f"{kind}.txt").write_text("".join(f"{name}\n" for name in sorted(set(names))))


def json_keys(value, path, is_name=str.isalpha):
    """Yield the path of every key in a JSON value. Keys that are data, such as node names, are left out."""
    if isinstance(value, list):
        for item in value:
            yield from json_keys(item, f"{path}[]", is_name)
    elif isinstance(value, dict):
        for key, item in value.items():
            if is_name(key):
                yield f"{path}.{key}"
                if key not in ("set", "removed", "losses"):
                    yield from json_keys(item, f"{path}.{key}", is_name)


def assert_pinned_keys(command, *outputs):
    """Assert that a command's JSON outputs, taken together, have all its keys in ``live_json_keys.txt``.

    That file is maintained by hand. It has the commands that ``surface.py`` does not run.
    """
    expected = {key for key in pinned("live_json_keys") if key.rpartition(" ")[0] == command}
    assert expected, f"no keys are pinned for {command}"
    missing = expected.difference(*(json_keys(output, f"{command} ", str.isalnum) for output in outputs))
    assert not missing, f"give the upgrade step in the changelog, and remove these pins: {sorted(missing)}"
