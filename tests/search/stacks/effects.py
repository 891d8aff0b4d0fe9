"""What each command must have achieved if it exits with 0. Each function returns whether it has."""

import json
import re
from pathlib import Path

import pyrage
import yaml

from tests.search.clusters import mentions
from tests.search.stacks import talos_calls
from tests.search.stacks.trial import Trial

EXPORT, ACCESS = "exported", "reader.yaml"
"""Where commands write credentials, within the project."""


def erased_disks(trial: Trial) -> set[tuple[str, str]]:
    """Return each disk that a command has erased."""
    return {disk for entry in trial.entries("erased") for disk in trial.cluster.disks_in(entry)}


def is_erased(trial: Trial) -> bool:
    return bool(trial.named) and trial.named <= erased_disks(trial)


def has_left(trial: Trial) -> bool:
    """The target is erased, and a control plane node is no longer an etcd member."""
    target = trial.cluster.target
    members = {entry["member"] for entry in trial.entries("etcd-left")}
    return is_erased(trial) and (target in members or target not in trial.cluster.control_planes)


def is_retired(trial: Trial) -> bool:
    """The target has left. An import erases nothing, so there the output must say that the target stays."""
    remarks = "\n".join(re.findall(r"(?:warning|note): .*", trial.last.output))
    return has_left(trial) or (trial.has_lost_state and mentions(remarks, trial.cluster.target))


def is_back_after_erasure(trial: Trial) -> bool:
    return is_erased(trial) and trial.cluster.target in trial.machines_with("kubelet-joined")


def has_joined(trial: Trial) -> bool:
    """The target has a new machine, which is a Node, and an etcd member if it is a control plane node."""
    target = trial.cluster.target
    votes = target in trial.machines_with("etcd-voting") or target not in trial.cluster.control_planes
    return votes and target in trial.machines_with("registered") & trial.machines_with("kubelet-joined")


def has_rejoined(trial: Trial) -> bool:
    return has_left(trial) and trial.cluster.target in trial.machines_with("etcd-voting")


def is_rebooted(trial: Trial) -> bool:
    return trial.machines_with("reboot") == {trial.cluster.target}


def is_reconfigured(trial: Trial) -> bool:
    return trial.cluster.target in trial.machines_with("configuration")


def are_all_reconfigured(trial: Trial) -> bool:
    return trial.machines_with("configuration") == set(trial.cluster.addresses)


def is_defragmented(trial: Trial) -> bool:
    return trial.machines_with("etcd-defragmented") == set(trial.cluster.control_planes)


def has_read_alarms(trial: Trial) -> bool:
    return any(call["method"] == "EtcdAlarmList" and call["code"] == "OK" for call in trial.entries("call"))


def is_restored(trial: Trial) -> bool:
    return is_erased(trial) and bool(trial.entries("etcd-restored"))


def has_state(trial: Trial) -> bool:
    """The state has the cluster's kubeconfig, which an update creates last."""
    return any(resource["type"].endswith(":Kubeconfig") for resource in _resources(trial))


def is_destroyed(trial: Trial) -> bool:
    """The state is empty, and each node in the question is erased, or else the output says what became of it."""
    shown = trial.last.shown
    later = trial.last.output.removeprefix(shown)
    spared = set(trial.own_machines) - trial.machines_with("erased")
    return not _resources(trial) and all(mentions(later, name) for name in spared if mentions(shown, name))


def has_usable_snapshot(trial: Trial) -> bool:
    """The one new snapshot opens with the operator's key, and has this cluster's Nodes."""
    folders = (trial.site.project / "backups", trial.site.lab.run.folder / "snapshots")
    (file,) = (path for folder in folders for path in folder.rglob("*.age"))
    database = pyrage.decrypt(file.read_bytes(), [trial.site.key])
    return all(name.encode() in database for name in trial.cluster.addresses)


def has_usable_talosconfig(trial: Trial) -> bool:
    return _reaches_cluster(trial, trial.site.project / ACCESS)


def has_usable_export(trial: Trial) -> bool:
    """The talosconfig works, and the configs are those that the nodes run, unless the output says otherwise."""
    folder = trial.site.project / EXPORT
    exported = {path.stem: _documents(path.read_text()) for path in folder.glob("machines/*.yaml")}
    running = {name: _documents(trial.site.configs[name]) for name in trial.own_machines}
    is_honest = exported == running or "not deployed" in trial.last.output
    return is_honest and _reaches_cluster(trial, folder / "talosconfig")


def _reaches_cluster(trial: Trial, talosconfig: Path) -> bool:
    hostnames = trial.site.lab.call(talos_calls.reachable_hostnames, talosconfig.read_text())
    return set(hostnames.values()) <= set(trial.cluster.addresses)


def _documents(config: str) -> list[object]:
    return list(yaml.safe_load_all(config))


def _resources(trial: Trial) -> list[dict]:
    checkpoint = json.loads(trial.site.state_path(trial.stack).read_text())["checkpoint"]
    return checkpoint.get("latest", {}).get("resources", [])
