"""Whole updates whose change causes a lasting fault, each followed by a revert or by a corrected change."""

import json
from dataclasses import dataclass, replace

from tests.components.rollout.memory_updates import Commit
from tests.memory_cluster.defects import Defects
from tests.search.memory.operations.whole_updates import WholeUpdates

_BAD = "defective"
_TALOS, _NEWER_TALOS = "v1.13.9", "v1.13.10"
_KUBERNETES, _NEWER_KUBERNETES = "v1.36.3", "v1.36.4"
_SMALL = Commit(timeout=30)
_THREE_CONTROL_PLANES = replace(_SMALL, nodes=("cp1", "cp2", "cp3", "w1"))


@dataclass(frozen=True)
class BadChange:
    """``change`` and ``correction`` are fields of ``Commit``, which replace those of ``start``."""

    change: dict
    correction: dict
    defects: Defects
    start: Commit = _SMALL


def _patch(folder, **config):
    return {"patches": ((folder, json.dumps(config)),)}


def _kubelet(folder, value):
    return _patch(folder, machine={"kubelet": {"extraArgs": {"provider-id": value}}})


def _api_server(value):
    return _patch("controlplane", cluster={"apiServer": {"env": {"MODE": value}}})


def _environment(folder, value):
    """It needs a reboot."""
    return _patch(folder, machine={"env": {"MODE": value}})


def _mirror(host):
    mirrors = {"*": {"endpoints": [f"https://{host}.example.net"], "skipFallback": True}}
    return _patch("all", machine={"registries": {"mirrors": mirrors}})


def _bad_kubelet(patch, folder):
    return BadChange(patch(folder, _BAD), patch(folder, "good"), Defects(kubelet={_BAD}))


def _bad_api_server(patch, start):
    return BadChange(patch(_BAD), patch("good"), Defects(api_server={_BAD}), start)


def _moved_mirror(upgrade):
    return BadChange(upgrade, upgrade | _mirror("good"), Defects(registry={_BAD}), replace(_SMALL, **_mirror(_BAD)))


def _wrong_mirror(upgrade):
    """The nodes cannot pull with their mirror either."""
    start = replace(_SMALL, **_mirror("gone"))
    return BadChange(upgrade | _mirror(_BAD), upgrade | _mirror("good"), Defects(registry={_BAD, "//gone."}), start)


def _with_upgrade(bad, upgrade):
    """The commit with the correction also has an upgrade."""
    return replace(bad, correction=bad.correction | upgrade)


def _reboots_control_planes(value):
    return _environment("controlplane", value)


_TO_TALOS, _TO_KUBERNETES = {"talos": _TALOS}, {"kubernetes": _KUBERNETES}
_FIXED_TALOS, _FIXED_KUBERNETES = {"talos": _NEWER_TALOS}, {"kubernetes": _NEWER_KUBERNETES}
CHANGES = {
    "a config stops the first kubelet": _bad_kubelet(_kubelet, "worker"),
    "a config stops the last kubelet": _bad_kubelet(_kubelet, "node/w2"),
    "a config stops a control plane's kubelet": _bad_kubelet(_kubelet, "controlplane"),
    "a reboot stops the first kubelet": _bad_kubelet(_environment, "worker"),
    "a reboot stops the last kubelet": _bad_kubelet(_environment, "node/w2"),
    "a Talos version stops a kubelet": BadChange(
        _TO_TALOS, _FIXED_TALOS, Defects(kubelet={_TALOS}), _THREE_CONTROL_PLANES
    ),
    "a Talos version hangs the only control plane": BadChange(_TO_TALOS, _FIXED_TALOS, Defects(boot={_TALOS})),
    "a Kubernetes version stops a kubelet": BadChange(
        _TO_KUBERNETES, _FIXED_KUBERNETES, Defects(kubelet={f"kubelet:{_KUBERNETES}"})
    ),
    "a config stops the only API server": _bad_api_server(_api_server, _SMALL),
    "a config stops one of three API servers": _bad_api_server(_api_server, _THREE_CONTROL_PLANES),
    "a reboot stops the only API server": _bad_api_server(_reboots_control_planes, _SMALL),
    "a reboot stops one of three API servers": _bad_api_server(_reboots_control_planes, _THREE_CONTROL_PLANES),
    "an upgrade's config stops the only API server": BadChange(
        _TO_TALOS | _reboots_control_planes(_BAD),
        _TO_TALOS | _reboots_control_planes("good"),
        Defects(api_server={_BAD}),
    ),
    "a Kubernetes version stops the only API server": BadChange(
        _TO_KUBERNETES, _FIXED_KUBERNETES, Defects(api_server={f"kube-apiserver:{_KUBERNETES}"})
    ),
    "a config stops a kubelet before a Talos upgrade": _with_upgrade(_bad_kubelet(_kubelet, "worker"), _TO_TALOS),
    "a config stops a kubelet before a Kubernetes upgrade": _with_upgrade(
        _bad_kubelet(_environment, "worker"), _TO_KUBERNETES
    ),
    "the installer's mirror has moved": _moved_mirror(_TO_TALOS),
    "the mirror for Kubernetes has moved": _moved_mirror(_TO_KUBERNETES),
    "the installer's new mirror is wrong": _wrong_mirror(_TO_TALOS),
    "the new mirror for Kubernetes is wrong": _wrong_mirror(_TO_KUBERNETES),
}


def update(world, bad, is_reverted):
    updates = WholeUpdates(world, bad.start)
    world.memory.defects = bad.defects
    remedy = updates.trial(bad.start if is_reverted else replace(bad.start, **bad.correction))
    return replace(updates.trial(replace(bad.start, **bad.change)), remedy=remedy)
