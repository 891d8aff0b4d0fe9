"""The commands that call the nodes themselves."""

import os
import re
import sys
from dataclasses import replace
from unittest.mock import patch

from talos_stacks.core import tokens
from talos_stacks.core.environment import RECONFIGURE
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.leftover_cordons import Occasion, remove_leftover_cordons
from tests.cli.etcd_restore.project import enter_project
from tests.cli.memory_project import secrets, write_project
from tests.cli.memory_pulumi import memory_pulumi
from tests.components.rollout.memory_stack import config_of
from tests.migration.kubeadm import leftovers
from tests.search.memory.cluster import has_left, has_rebooted, in_service, is_erased, populate, size_for
from tests.search.memory.operations.resources import NOT_ERASED, delete_membership
from tests.search.memory.world import Effect, Trial, outcome_of_command

_NO_NODE = r"w1 \S+ has no Node|cannot check the Nodes"


def deploy(world, control_planes=1, workers=2):
    memory = populate(world, control_planes, workers)
    write_project(memory, memory_pulumi(world.folder, world.monkeypatch), world.folder, world.monkeypatch)
    return memory


def reboot(world, names):
    memory = deploy(world, *size_for(names[0]))
    effects = [*(has_rebooted(memory, name) for name in names), *in_service(memory, *names)]
    return Trial(world.command("reboot", *names, "--yes"), effects)


def reset(world, name, is_ready=True):
    memory = deploy(world, *size_for(name))
    memory.kubernetes.set_ready(name, is_ready)
    effects = [is_erased(memory, name, admission="has accepted the reset, but"), *has_left(memory, name)]
    return Trial(world.command("reset", name, "--yes"), effects)


def wipe(world):
    memory = deploy(world)
    is_wiped = Effect(
        "only the data disk is wiped", lambda: [it.filesystem for it in memory["w1"].disks] == ["gpt", ""]
    )
    return Trial(world.command("wipe", "w1", "/dev/sdb", "--yes"), [is_wiped, *in_service(memory, "w1")])


def rejoin(world, is_damaged):
    memory = deploy(world, 3, 1)
    old = memory["cp1"].member
    if is_damaged:
        memory.etcd.alarms.append((old.id, "CORRUPT"))
    is_new = Effect("cp1 has a new member", lambda: old not in memory.etcd.members and len(memory.etcd.members) == 3)
    return Trial(
        world.command("etcd", "rejoin", "cp1", "--yes"), [is_new, _no_alarm(memory), *in_service(memory, "cp1")]
    )


def _no_alarm(memory):
    return Effect("no alarm is active", lambda: not memory.etcd.alarms)


def defragment(world, is_full):
    memory = deploy(world, 3, 1)
    if is_full:
        memory.etcd.alarms.append((memory["cp3"].member.id, "NOSPACE"))

    def is_defragmented(name):
        call = f"EtcdDefragment {name}"
        return Effect(f"{name} is defragmented", lambda: call in memory.changes, rf"{name} \S+ skipped")

    effects = [_no_alarm(memory), *map(is_defragmented, memory.etcd.names)]
    return Trial(world.command("etcd", "defragment", "--disarm"), effects)


def disarm(world):
    memory = deploy(world, 3, 1)
    memory.etcd.alarms.append((memory["cp3"].member.id, "NOSPACE"))
    return Trial(world.command("etcd", "disarm"), [_no_alarm(memory)])


def member_is_damaged(world):
    world.memory.etcd.alarms.append((world.memory["cp2"].member.id, "CORRUPT"))


def follow_advice(world, refused):
    """The user runs the command that the refusal names, and then the refused one again."""
    trial = refused(world)

    def run():
        advice = re.search(r"run `talos-stacks ([^`]*)`", trial.run().result)[1]
        outcome = world.command(*world.paste(advice))()
        return trial.run() if outcome.is_success else outcome

    return replace(trial, remedy=replace(trial, run=run))


def restore(world, has_new_machine):
    """The snapshot has a NOSPACE alarm, and lacks the worker's Node. A new machine gives up joining once."""
    memory = world.memory.populate(3, 1)
    project = enter_project(memory, world.run_command, world.folder, world.monkeypatch)
    project.lose_quorum()
    if has_new_machine:
        world.monkeypatch.setenv(RECONFIGURE, "cp3")
        memory["cp3"].enter_maintenance()
        memory["cp3"].files.clear()
        failed = ("Failed", None, "Failed to run pre stage: failed to build initial etcd cluster")
        memory.before("Bootstrap", lambda: memory["cp3"].services.update(etcd=failed))

    def start_from_snapshot():
        memory.etcd.alarms.append((project.members[0].id, "NOSPACE"))
        memory.kubernetes.nodes.pop("w1", None)

    memory.after("Bootstrap", start_from_snapshot)
    effects = [
        Effect("etcd has the snapshot", lambda: b"yesterday" in memory.etcd.snapshot),
        Effect("all control planes are members", lambda: sorted(memory.etcd.names) == ["cp1", "cp2", "cp3"]),
        Effect("no alarm is active", lambda: not memory.etcd.alarms, "etcd disarm", is_left_to_user=True),
        Effect("w1 has a Node", lambda: "w1" in memory.kubernetes.nodes, _NO_NODE, is_left_to_user=True),
    ]
    return Trial(lambda: outcome_of_command(*project.run("--yes")), effects)


def destroy(world):
    """Pulumi deletes the config and the Membership of the only node, and then the secrets."""
    memory = world.memory.populate(1, 0)
    pulumi = memory_pulumi(world.folder, world.monkeypatch)
    write_project(memory, pulumi, world.folder, world.monkeypatch)
    delete = delete_membership(world, "cp1")

    def run_pulumi(launch):
        pulumi.resources = [item for item in pulumi.resources if item["type"] != tokens.CONFIGURATION_APPLY]
        with patch.dict(os.environ, launch.environment):
            outcome = delete()
        sys.stdout.write(outcome.result)
        return None if outcome.is_success else "error: update failed"

    pulumi.steps["destroy"] = run_pulumi
    return Trial(world.command("destroy", "--stack", "lab", "--yes"), [is_erased(memory, "cp1", NOT_ERASED)])


def finish_migration(world):
    memory = populate(world, 1, 1)
    memory["cp1"].config = config_of("controlplane")
    write_project(memory, memory_pulumi(world.folder, world.monkeypatch), world.folder, world.monkeypatch)
    stored = memory.kubernetes.objects
    token = leftovers.token(secrets()[0].bootstrap_token.partition(".")[0], leftovers.NEW)
    objects = {"configmaps": leftovers.named("kubeadm-config"), "secrets": token}
    for resource, item in objects.items():
        item["metadata"]["namespace"] = "kube-system"
        memory.kubernetes.add(resource, item)
    memory.kubernetes.add("namespaces", leftovers.named("kube-system"))
    effects = [
        Effect("kubeadm's ConfigMap is gone", lambda: not stored["configmaps"]),
        Effect("the Secret is encrypted", lambda: f"patch secrets/{token['metadata']['name']}" in memory.changes),
    ]
    return Trial(world.command("kubeadm", "finish", "--yes"), effects)


def recover(world):
    """The rest of `recover` changes only Pulumi's state and the platform."""
    memory = populate(world)
    memory.kubernetes.cordon("w1", CORDON)

    async def uncordon():
        arguments = [memory["w1"].address], memory.control_planes, memory.credentials, memory.report
        return "" if await remove_leftover_cordons(*arguments, Occasion.RECOVERY) else "nodes may stay cordoned"

    return Trial(world.hooks(uncordon), in_service(memory, "w1"))
