"""Change a cluster in its stack file, however that was saved. Shared files are never changed."""

import codecs
import json
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from talos_stacks.machinery.yaml.load import load
from talos_stacks.machinery.yaml.rewriting import propose_texts
from talos_stacks.topology.key_tree import EXTENDS
from talos_stacks.topology.node_ranges import mapping
from talos_stacks.topology.stackfile.document import StackDocument
from talos_stacks.topology.stackfile.layers import FileReader, Layer
from talos_stacks.topology.stackfile.merging import merge_cluster
from talos_stacks.topology.stackfile.syntax import StackFileError, decode_text

Values = Mapping[str, Any]


def edit_cluster(file: str, content: bytes, cluster: Values, read: FileReader) -> bytes:
    """Return a stack file's content such that its merged cluster is ``cluster``. Raises StackFileError."""
    document = StackDocument.parse(file, content)
    config, (_, key) = document.values["config"], document.cluster_path
    own = config[key]
    current = merge_cluster(Layer(file, own), read).values
    inherited = merge_cluster(Layer(file, {EXTENDS: own.get(EXTENDS, [])}), read).values
    wanted = {**document.values, "config": {**config, key: _own_values(own, inherited, current, cluster)}}
    for text in propose_texts(decode_text(file, content), dict(document.values), wanted):
        with suppress(StackFileError):
            result = StackDocument.parse(file, text.encode())
            if result.values == wanted and set(result.misread) == set(document.misread):
                return _save_like(content, text)
    raise StackFileError(file, None, "cannot be edited without changing other values", "write it in block style")


def _own_values(own: Values, inherited: Values, old: Values, new: Values) -> dict[str, Any]:
    """Return what the stack file needs for the merged values to change from ``old`` to ``new``."""
    result = dict(own)
    for key, value in new.items():
        if key in old and old[key] == value:
            continue
        if isinstance(value, dict):
            base = mapping(inherited.get(key))
            # A mapping in place of a null inherits again.
            before = old[key] if isinstance(old.get(key), dict) else base
            result[key] = _own_values(mapping(own.get(key)), base, before, value)
        else:
            result[key] = value
    for key in sorted(old.keys() - new.keys()):
        if key in inherited:
            result[key] = None
        else:
            result.pop(key, None)
    return result


def _save_like(original: bytes, text: str) -> bytes:
    """Encode a text with the line ending and the byte order mark of a file. JSON stays JSON."""
    if _is_json(original):
        indent = re.search(rb"[\r\n]([ \t]+)", original)
        text = json.dumps(load(text)[0], ensure_ascii=False, indent=indent[1].decode() if indent else None) + "\n"
    ending = re.search(rb"\r\n?|\n", original)
    mark = codecs.BOM_UTF8 if original.startswith(codecs.BOM_UTF8) else b""
    return mark + text.encode().replace(b"\n", ending[0] if ending else b"\n")


def _is_json(content: bytes) -> bool:
    try:
        json.loads(content)
    except ValueError:
        return False
    return True
