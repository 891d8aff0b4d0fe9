"""The steps that the talos-lifecycle provider takes for Pulumi, apart from a Talos upgrade, which has hooks."""

import json
from dataclasses import asdict
from datetime import UTC, datetime
from functools import cache

import yaml
from google.protobuf.json_format import ParseDict

from talos_stacks.clients.kubernetes import ownership
from talos_stacks.clients.talos.gen.resources_pb2 import ManifestSpec
from talos_stacks.clients.talos.machine_config import images, tag
from talos_stacks.core import tokens
from talos_stacks.engine.plugin.resources import RESOURCES
from talos_stacks.engine.plugin.resources.nodes import MembershipResource
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages
from talos_stacks.lifecycle.manifests.spec import BootstrapManifests, Manifests, Secrets
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.talos_access import run
from talos_stacks.lifecycle.talos_access.spec import TalosAccess
from talos_stacks.lifecycle.talos_upgrade import rollback
from talos_stacks.machinery.pem import fingerprint
from talos_stacks.machinery.pki import generate_kubernetes_ca, generate_talos_ca
from talos_stacks.machinery.secrets import encode_pem
from tests.clients.kubernetes.server import node
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.cluster import TIMEOUT
from tests.memory_cluster.etcd_spec import settings_in
from tests.memory_cluster.machine import KUBERNETES
from tests.search.memory.cluster import has_left, in_service, is_erased, populate, size_for
from tests.search.memory.world import Effect, Trial

NOT_ERASED = "not erased|not reset|may still have its data"
_NEW_KUBERNETES = "v1.36.3"
_OLD_TOKEN, _NEW_TOKEN = "oldold.0123456789abcdef", "newnew.0123456789abcdef"


def _update(world, token, inputs):
    return world.provider(lambda call: RESOURCES[token].update({}, inputs, call))


def _edit_config(machine, /, **sections):
    config = json.loads(machine.active_config)
    machine.config = json.dumps(config | {name: config[name] | keys for name, keys in sections.items()})


def delete_membership(world, name, known=None, **fields):
    """``known`` has the inputs of a node that stays, which Pulumi compares before it deletes another."""
    memory = world.memory
    state = memory.task(Membership, name, labels=(), reboot=True, **fields).properties()

    def delete(call):
        resource = MembershipResource()
        if known:
            resource.diff(known, known)
        return resource.delete(state, call)

    return world.provider(delete)


def roll_back(world, name):
    memory = populate(world, *size_for(name))
    machine, failed = memory[name], ("v1.13.9", "")
    previous, memory.defects.boot, machine.installed = machine.version, {failed[0]}, f"installer:{failed[0]}"
    machine.boot()
    task = memory.task(Outage, name)
    run = world.provider(lambda call: rollback.roll_back(task, failed, call.credentials, call.report))
    return Trial(run, [Effect(f"{name} runs its previous version", lambda: machine.version == previous)])


def retire(world, name, is_ready=True):
    memory = populate(world, *size_for(name))
    memory.kubernetes.set_ready(name, is_ready)
    staying = memory.task(Membership, memory.control_planes[-1].name, labels=(), reboot=True, retiring=(name,))
    effects = [is_erased(memory, name, NOT_ERASED), *has_left(memory, name), *in_service(memory, staying.machine.name)]
    return Trial(delete_membership(world, name, staying.properties()), effects)


def retire_uninstalled_machine(world):
    """The machine has its config only in memory, and loses it in a reboot."""
    memory = populate(world)
    machine = memory["w1"]
    machine.config = f"{machine.active_config}\n---\napiVersion: v1alpha1\nkind: UnattendedInstallConfig\n"
    machine.resources["VolumeStatuses"] = {}
    memory.after("Reboot w1", machine.enter_maintenance)
    return Trial(delete_membership(world, "w1"), [is_erased(memory, "w1", NOT_ERASED), *has_left(memory, "w1")])


def remove_dead_control_plane(world):
    memory = populate(world, 3, 1)
    memory["cp1"].power_off()
    return Trial(delete_membership(world, "cp1"), has_left(memory, "cp1"))


def dead_machine_runs(world):
    world.memory["cp1"].boot()
    world.memory["cp1"].is_reachable = False


def rename(world):
    memory = populate(world)
    memory.kubernetes.add("nodes", node("new", memory["w1"].address))
    memory.machines["new"] = memory["w1"]
    renamed = memory.task(Membership, "w1", labels=(), reboot=True).properties() | {"node": "new"}
    return Trial(delete_membership(world, "w1", renamed), has_left(memory, "w1"))


def upgrade_kubernetes(world):
    memory = populate(world, 2, 1)
    memory.vip = "cp1"
    members = []
    for machine in memory.machines.values():
        keys = {"apiServer": "kube-apiserver", "scheduler": "kube-scheduler"} if machine.is_control_plane else {}
        pods = {key: {"image": machine.image_of(name)} for key, name in keys.items()}
        _edit_config(machine, machine={"kubelet": {"image": machine.image_of("kubelet")}}, cluster=pods)
        machine.config = yaml.safe_dump(json.loads(machine.config))
        target = {name: image.replace(KUBERNETES, _NEW_KUBERNETES) for name, image in images(machine.config).items()}
        members.append(NodeImages(machine=machine.ref, is_control_plane=machine.is_control_plane, images=target))

    def is_upgraded():
        configured = (image for machine in memory.machines.values() for image in images(machine.config).values())
        return set(map(tag, configured)) == {_NEW_KUBERNETES}

    inputs = KubernetesTarget(_NEW_KUBERNETES, tuple(members), TIMEOUT, cluster_exists=True).properties()
    effects = [Effect("every component has the new version", is_upgraded), *in_service(memory, "cp1", "w1")]
    return Trial(_update(world, tokens.KUBERNETES, inputs), effects)


def worker_is_not_ready(world):
    world.memory.kubernetes.set_ready("w1", False)


@cache
def _authorities(kind):
    generate = generate_talos_ca if kind == "talos" else generate_kubernetes_ca
    return generate(datetime.now(UTC)), generate(datetime.now(UTC))


def rotate(world, kind, is_worker_leaving=False):
    memory = populate(world, 1, 1)
    history = {name: _authorities(name)[: 1 + (name == kind)] for name in ("talos", "kubernetes")}
    talos, kubernetes = ({"crt": encode_pem(pairs[0].crt), "key": ""} for pairs in history.values())
    for machine in memory.machines.values():
        _edit_config(machine, machine={"ca": talos}, cluster={"ca": kubernetes, "token": _OLD_TOKEN})
    secrets = memory.kubernetes.objects["secrets"]
    memory.kubernetes.add("secrets", {"metadata": {"name": "bootstrap-token-oldold", "namespace": "kube-system"}})
    nodes = {name: {"node": name, "address": it.address, "leaves": False} for name, it in memory.machines.items()}
    if is_worker_leaving:  # Its kubelet is broken, so the update retires or replaces it.
        nodes["w1"]["leaves"] = True
        memory.defects.kubelet.add("worker")
    inputs = {f"{name}Pairs": list(map(asdict, pairs)) for name, pairs in history.items()}
    inputs |= {"controlPlanes": [nodes["cp1"]], "workers": [nodes["w1"]], "timeout": TIMEOUT, "acceptQuorumLoss": False}
    inputs["tokens"] = [_OLD_TOKEN, _NEW_TOKEN] if kind == "token" else [_OLD_TOKEN]
    old, new = inputs["tokens"] if kind == "token" else (encode_pem(pair.crt) for pair in history[kind])

    def is_rotated():
        configs = [memory[name].config for name in nodes if not nodes[name]["leaves"]]
        return all(new in config and old not in config for config in configs)

    effects = [Effect("every node has only the new secret", is_rotated)]
    if not is_worker_leaving:
        effects += in_service(memory, "cp1", "w1")
    if kind == "token":
        effects.append(Effect("only the new token is valid", lambda: [*secrets] == ["bootstrap-token-newnew"]))
    return Trial(_update(world, tokens.ROTATION, inputs), effects)


def rotate_etcd_ca(world):
    memory = populate(world, 1, 1)
    machine, (old, new) = memory["cp1"], _authorities("etcd")
    document = {"apiVersion": "v1alpha1", "kind": "EtcdCAConfig", "issuingCA": {"cert": old.crt}}
    machine.version, machine.config = "v1.15.0", f"{machine.active_config}\n---\n{json.dumps(document)}"
    memory.kubernetes.register(machine)
    inputs = {"talosPairs": [asdict(_authorities("talos")[0])], "etcdPairs": [asdict(old), asdict(new)]}
    inputs |= {"controlPlanes": [{"node": "cp1", "address": machine.address, "leaves": False}], "workers": []}
    inputs |= {"timeout": TIMEOUT, "acceptQuorumLoss": False}

    def is_rotated():
        return settings_in(machine.etcd_config or machine.config).accepted_cas == fingerprint([new.crt])

    effects = [Effect("etcd runs with only the new CA", is_rotated), *in_service(memory, "cp1")]
    return Trial(_update(world, tokens.ROTATION, inputs), effects)


def _object(kind, name, **metadata):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": "default", **metadata}}


def _exists(memory, resource, name, admission=""):
    return Effect(f"{resource}/{name} exists", lambda: name in memory.kubernetes.objects[resource], admission)


def _list_manifest(memory):
    items = {"items": [{"object": _object("ConfigMap", "listed")}]}
    memory["cp1"].resources["Manifests"] = {"10-built-in": ParseDict(items, ManifestSpec())}


def sync_manifests(world):
    memory = populate(world, 1, 1)
    _list_manifest(memory)
    obsolete = _object(
        "ConfigMap", "obsolete", uid="1", annotations={ownership.INVENTORY_ANNOTATION: ownership.TALOS_INVENTORY}
    )
    listing = _object("ConfigMap", ownership.TALOS_INVENTORY, namespace="kube-system")
    managers = [{"manager": "talos", "operation": "Update", "apiVersion": "v1", "fieldsV1": {}}]
    memory.kubernetes.add("configmaps", _object("ConfigMap", "listed", managedFields=managers, resourceVersion="1"))
    memory.kubernetes.add("configmaps", obsolete, listing | {"data": {"default_obsolete__ConfigMap": ""}})
    is_pruned = Effect("the obsolete object is gone", lambda: "obsolete" not in memory.kubernetes.objects["configmaps"])
    is_applied = Effect("the listed object is applied", lambda: "apply configmaps/listed" in memory.changes)
    inputs = Manifests(memory.control_planes, {}, TIMEOUT).properties()
    return Trial(_update(world, tokens.MANIFESTS, inputs), [is_applied, is_pruned])


def create_bootstrap_objects(world):
    memory = populate(world, 1, 1)
    _list_manifest(memory)
    texts = {"first": json.dumps([_object("ConfigMap", "first")])}
    inputs = BootstrapManifests(memory.control_planes, ["first"], texts, is_new=True, timeout=TIMEOUT).properties()
    return Trial(_update(world, tokens.BOOTSTRAP_MANIFESTS, inputs), [_exists(memory, "configmaps", "first")])


def write_secrets(world):
    memory = populate(world, 1, 1)
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}}
    texts = {"default/key": json.dumps(_object("Secret", "key"))}
    inputs = Secrets(memory.control_planes, texts, json.dumps([namespace]), TIMEOUT).properties()
    return Trial(_update(world, tokens.MANIFEST_SECRETS, inputs), [_exists(memory, "secrets", "key", "not written")])


def _talos_access(world):
    memory = populate(world, 1, 1)
    secret = run.role_secret("os:reader").manifest
    secret["metadata"]["uid"] = "1"
    memory.kubernetes.add("serviceaccounts.talos.dev")
    memory.after("apply serviceaccounts*", lambda: memory.kubernetes.add("secrets", secret), times=ALWAYS)
    memory.after("delete serviceaccounts*", memory.kubernetes.objects["secrets"].clear)  # the garbage collector
    groups = {"os:reader": ["viewers"]}
    return TalosAccess(memory.control_planes, "memory", [], [], groups, waits=True, timeout=TIMEOUT).properties()


def grant_access(world):
    inputs, name = _talos_access(world), run.role_secret("os:reader").name
    effects = [_exists(world.memory, resource, name) for resource in ("rolebindings", "secrets")]
    return Trial(_update(world, tokens.TALOS_ACCESS, inputs), effects)


def revoke_access(world):
    state, stored = _talos_access(world), world.memory.kubernetes.objects
    assert _update(world, tokens.TALOS_ACCESS, state)().is_success
    is_revoked = Effect("nothing is left", lambda: not any(map(stored.get, ("rolebindings", "secrets", "namespaces"))))
    return Trial(world.provider(lambda call: RESOURCES[tokens.TALOS_ACCESS].delete(state, call)), [is_revoked])
