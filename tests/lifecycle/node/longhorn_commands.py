"""Read the kubectl commands that add an erased disk to Longhorn again."""

import json
import re
import shlex


def patches_in(text):
    """Return the API path and the body of each printed kubectl command, as a shell reads it."""
    patches = []
    for command in re.findall(r"`(kubectl .*)`", text):
        _, _, namespace, verb, kind, name, _, patch_type, _, body = shlex.split(command)
        assert (verb, kind, patch_type) == ("patch", "nodes.longhorn.io", "merge")
        patches.append((f"/apis/longhorn.io/v1beta2/namespaces/{namespace}/nodes/{name}", json.loads(body)))
    return patches
