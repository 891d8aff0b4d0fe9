"""Hooks that set and unset a flag, as a team would Ceph's noout. A story copies this file into its project."""

import json
import os
import shutil
from pathlib import Path
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

from talos_stacks.clients.talos.kubernetes import Identity, server_and_ca

_FLAG, _CALLS = "flag", "calls.jsonl"
REFUSAL = "refusal"
"""While this file exists, ``beforeNode`` fails."""
_HOOK = ["python", "-m", "talos_stacks.hooks", "team_hooks:on_event"]


def on_event(event):
    """Fail if the secret or the kubeconfig does not work, if another node has the flag, or on request."""
    assert os.environ["TEAM_TOKEN"]
    kubeconfig = Path(event.kubeconfig).read_text()
    opener = build_opener(ProxyHandler({}), HTTPSHandler(context=Identity.of(kubeconfig).context()))
    with opener.open(f"{server_and_ca(kubeconfig)[0]}/api/v1/nodes") as response:
        assert json.load(response)["items"]
    with Path(_CALLS).open("a") as calls:
        print(json.dumps([event.name, event.node, event.reason, event.result]), file=calls)
    if event.name == "beforeNode":
        Path(_FLAG).touch(exist_ok=False)
        assert not Path(REFUSAL).exists(), "the data has not been moved"
    elif event.name == "afterNode":
        Path(_FLAG).unlink()


def install(lab):
    """Return the value of ``rollout.hooks``."""
    shutil.copy(__file__, lab.project)
    commands = dict.fromkeys(("beforeRollout", "beforeNode", "afterNode", "afterRollout"), _HOOK)
    return commands | {"secrets": {"TEAM_TOKEN": "teamToken"}}


def take_calls(lab):
    """Return the calls since the last time, each as one text."""
    path = lab.project / _CALLS
    lines = path.read_text().splitlines() if path.exists() else []
    path.unlink(missing_ok=True)
    return [" ".join(filter(None, json.loads(line))) for line in lines]


def is_flag_set(lab):
    return (lab.project / _FLAG).exists()
