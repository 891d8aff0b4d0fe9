"""Turn Pulumi's gRPC logs into a recording: ``python -m tests.contract.providers.record PLATFORM FOLDER ABOUT``.

Run each step of a scenario with the real plugin and ``PULUMI_DEBUG_GRPC=FOLDER/NN-step.json``. The folder's name is the
scenario's. ABOUT names the plugin's version and the API behind it.
"""

import json
import sys
from importlib import import_module
from pathlib import Path

from talos_stacks.state import SIGNATURE_KEY, urn_name, urn_type
from tests.contract.providers import recordings

METHODS = ("Configure", "Check", "Diff", "Create", "Read", "Update", "Delete", "Invoke")
_FIELDS = (*recordings.PROPERTY_MAPS, "id", "tok", "ignoreChanges", "changes", "diffs", "replaces", "failures")
_PRIVATE = ("__meta", "__pulumi_raw_state_delta", "__internal", "pluginDownloadURL")


def calls_in(log, platform):
    """Yield the calls to the platform's plugin, without previews of changes and without repeated questions."""
    asked = []
    for entry in map(json.loads, log.read_text().splitlines()):
        service, _, method = entry["method"].rpartition("/")
        is_plugin = service.endswith("ResourceProvider") and entry["metadata"].get("name") == platform.PACKAGE
        request = entry.get("request", {})
        if not is_plugin or method not in METHODS or entry["progress"] == "request_started" or request.get("preview"):
            continue
        call = {"step": log.stem, "method": method, "request": _message(request, platform.SECRETS)}
        if urn := request.get("urn"):
            call["urn"] = f"urn:pulumi:stack::project::{urn_type(urn)}::{urn_name(urn)}"
        if entry.get("errors"):
            call["error"] = " ".join(entry["errors"]).replace(urn or "URN", call.get("urn", "URN"))
        else:
            call["response"] = _message(entry.get("response", {}), platform.SECRETS)
        if call not in asked:
            yield call
        asked += [call] if method in ("Check", "Diff", "Invoke") else []


def _message(message, secrets):
    return {name: _plain(message[name], name, secrets) for name in (*_FIELDS, "deleteBeforeReplace") if name in message}


def _plain(value, name, secrets):
    if isinstance(value, dict) and SIGNATURE_KEY in value and not value.get("value"):
        return value.get("value")
    if name in secrets and value:
        return secrets[name]
    if isinstance(value, list):
        return [_plain(item, name, secrets) for item in value]
    if not isinstance(value, dict):
        return value
    assert SIGNATURE_KEY not in value, f"{name} is a secret; give it a dummy value in the platform's SECRETS"
    return {key: _plain(item, key, secrets) for key, item in value.items() if key not in _PRIVATE}


def main(name, folder, about):
    platform = import_module(f"{__package__}.{name}")
    calls = [call for log in sorted(Path(folder).glob("*.json")) for call in calls_in(log, platform)]
    recordings.save(name, Path(folder).name, about, calls)


if __name__ == "__main__":
    main(*sys.argv[1:])
