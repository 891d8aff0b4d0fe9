"""A kubeadm cluster in a lab, the stack that takes it over, and its owner, who switches machines off when asked to."""

import json
import re
import subprocess
import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from talos_stacks.lifecycle.snapshots.keys import new_identity, recipient_of
from talos_stacks.simulator.machine.kubernetes.arguments import NOTICING
from tests.e2e.support.killing import output_of, started
from tests.e2e.support.leaks import files, leaks, secrets_of
from tests.e2e.support.rehearsal import CHECKOUT, LONGEST_RUN, Json, Rehearsal

LONGEST_GAP = 30.0
"""Seconds without an answer of the Kubernetes API, also where its address passes from keepalived to the nodes."""
_ASKED = re.compile(r"(\S+) \([0-9.]+\): it can go now: switch it off")
_KEEPALIVED = re.compile(r"waiting for keepalived to let \S+ go")


def configuration() -> Json:
    """Return what kubeadm is told beside the defaults: Nodes of machines that are off are not ready soon."""
    return {
        "apiVersion": "kubeadm.k8s.io/v1beta4",
        "kind": "ClusterConfiguration",
        "apiServer": {"certSANs": ["localhost", "127.0.0.1"]},
        "controllerManager": {"extraArgs": [{"name": name, "value": value} for name, value in NOTICING.items()]},
    }


def topology() -> Json:
    """Three control planes and two workers of kubeadm's, and as many nodes that replace them, on bare metal.

    Its name is that of the stack `takeover`, so that it has the patches of that.
    """
    old = [
        *({"name": f"master-{n}", "role": "controlplane", "address": f"10.5.0.1{n}"} for n in (1, 2, 3)),
        *({"name": f"old-{n}", "role": "worker", "address": f"10.5.0.2{n}"} for n in (1, 2)),
    ]
    return {
        "name": "takeover",
        "versions": {"talos": "v1.13.9", "kubernetes": "v1.34.3", "contract": "v1.13"},
        "secrets": {"importFrom": "machineSecrets"},
        "endpoint": "https://10.5.0.5:6443",
        "network": {"nodes": "10.5.0.0/24", "interface": "eth0", "cni": "none", "kubeProxy": False},
        "apiServer": {"loadBalancers": ["10.5.0.5"], "certSANs": ["localhost", "127.0.0.1"], "encryption": "none"},
        "platform": {"kind": "bare-metal"},
        "backup": {"recipients": [recipient_of(new_identity())], "to": "s3://never-in-a-lab"},
        "kubeadm": {
            "nodes": old,
            "waivers": [
                {"check": check, "reason": "all machines of a lab share one network and one clock"}
                for check in ("clock", "node-ports", "endpoint-health")
            ],
        },
        "nodes": [
            {
                "name": each["name"].replace("master", "cp").replace("old", "worker"),
                "role": each["role"],
                "address": each["address"].replace("10.5.0.", "10.5.0.1"),
                "replaces": each["name"],
                "installDisk": {"busPath": "/pci0000:00/0000:00:05.0/virtio2/"},
            }
            for each in old
        ],
        "rollout": {"timeout": 300, "workersAtOnce": 2},
    }


@contextmanager
def owner(rehearsal: Rehearsal, output: Path | None = None) -> Iterator[list[str]]:
    """Somebody who reads what the run says, and switches off what it asks for. Yields who was switched off.

    keepalived is stopped likewise, wherever it runs.
    """
    file, off, over = output or output_of(rehearsal), list[str](), threading.Event()
    file.touch()
    heard = file.stat().st_size  # what earlier runs have asked for is done

    def watch() -> None:
        while not over.wait(0.2):
            said = file.read_bytes()[heard:].decode(errors="replace")
            if _KEEPALIVED.search(said) and not rehearsal.journal("fault"):
                for old in rehearsal.topology["kubeadm"]["nodes"]:
                    rehearsal.fault(old["name"], "keepalived-off")
            for name in _ASKED.findall(said):
                if name not in off:
                    off.append(name)
                    is_kept = any(node["name"] == name for node in rehearsal.topology["nodes"])
                    rehearsal.power(f"kubeadm-{name}" if is_kept else name, "off")

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield off
    finally:
        over.set()
        thread.join()


def keys(rehearsal: Rehearsal, address: str) -> Json:
    """What one member says of etcd."""
    folder = str(rehearsal.run.folder / "kubeadm")
    old = [each[key] for each in rehearsal.topology.get("kubeadm", {}).get("nodes", ()) for key in ("name", "address")]
    found: Json = json.loads(rehearsal.command(sys.executable, "-m", "tests.e2e.support.keys", folder, address, *old))
    return found


def lost_nothing(rehearsal: Rehearsal, before: Json, address: str) -> None:
    """etcd is the one of before, with every key but the old machines' own, and no invariant was broken."""
    after = keys(rehearsal, address)
    assert after["cluster"] == before["cluster"] and after["revision"] > before["revision"]
    lost = {*before["keys"]} - {*before["passing"], *after["keys"]}
    assert not lost, lost
    assert rehearsal.journal("violation") == rehearsal.journal("defect") == []


def held_by_a_budget(rehearsal: Rehearsal, node: str) -> str:
    """Run ``up`` until it cannot empty a machine; let the pods go, and return what the run has said."""
    script, admin = str(CHECKOUT / "tests/e2e/support/pinned.py"), str(rehearsal.run.folder / "kubeadm/admin.conf")
    rehearsal.command(sys.executable, script, admin, node)
    rehearsal.topology["rollout"]["drain"] = {"timeout": 5}
    rehearsal.save()
    said = goes_on(rehearsal, stops=True)
    rehearsal.command(sys.executable, script, admin)
    del rehearsal.topology["rollout"]["drain"]
    rehearsal.save()
    return said


def finish(rehearsal: Rehearsal, *arguments: str, left: bool = False) -> str:
    """``talos-stacks kubeadm finish``, which may run the engine."""
    stack = ("--project", str(rehearsal.project), "--stack", rehearsal.stack)
    ended = rehearsal.ended(sys.executable, "-m", "talos_stacks.cli", "kubeadm", "finish", *arguments, *stack)
    assert bool(ended.returncode) is left, f"{ended.stdout}{ended.stderr}"
    return ended.stdout


def goes_on(rehearsal: Rehearsal, *options: str, stops: bool = False) -> str:
    """Run ``up`` to its end, or until something ``stops`` it; return what the runs have said."""
    with started(rehearsal, *options) as process:
        try:
            ended = process.wait(LONGEST_RUN)
        except subprocess.TimeoutExpired:
            ended = None
    said = output_of(rehearsal).read_text()
    assert ended is not None and bool(ended) is stops, said[-6000:]
    return said


def is_whole(rehearsal: Rehearsal, before: Json, seen: Iterable[tuple[str, bytes]] = ()) -> None:
    """The cluster is the one of before, on Talos alone, and a further run has nothing to do.

    No secret of it is in a file that was left, nor in what was ``seen`` of processes.
    """
    lost_nothing(rehearsal, before, rehearsal.node("cp-1")["address"])
    assert [entry["machine"] for entry in rehearsal.journal("etcd-bootstrap")] == ["master-1"]
    shown = [*files(rehearsal.run.folder, rehearsal.project), *seen]
    assert output_of(rehearsal).name in dict(shown), "what the runs said is among them"
    assert leaks(secrets_of(rehearsal), shown) == []
    assert rehearsal.steps() == {}
    old = [each["name"] for each in rehearsal.topology.pop("kubeadm")["nodes"]]
    for node in rehearsal.topology["nodes"]:
        del node["replaces"]
    rehearsal.save()
    forgotten = {f"Departure {name}": "delete" for name in old} | {"talos-lifecycle machines": "update"}
    assert rehearsal.steps() == forgotten | {"Manifests manifests": "create"}, "nothing is bootstrapped"
