"""What a drain would end permanently: pods without a controller, and KubeVirt VMs that neither migrate nor restart."""

from collections.abc import Collection, Iterable, Sequence

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.controllers import controllers_of
from talos_stacks.clients.kubernetes.drain import is_unmanaged
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference
from talos_stacks.clients.kubernetes.pods import Pod, is_active
from talos_stacks.lifecycle.workload.presets import field_of
from talos_stacks.lifecycle.workload.spec import SKIP, WorkloadCheck

_KUBEVIRT = "/apis/kubevirt.io/v1"
_POD, _INSTANCE = "Pod", "VirtualMachineInstance"
_TITLES = {_POD: "pods that no controller recreates", _INSTANCE: "KubeVirt VMs that neither migrate nor restart"}
_FIXES = {
    _POD: "delete the pods",
    _INSTANCE: "stop the VMs, give them `runStrategy: Always`, or let them migrate (`evictionStrategy: LiveMigrate`)",
}


async def find_casualties(client: Client, pods: Sequence[Pod]) -> list[Reference]:
    """Return the pods and VMs that would not come back after the eviction of these pods. Raises KubernetesError."""
    found = {
        Reference(_POD, pod["metadata"]["namespace"], pod["metadata"]["name"]) for pod in pods if is_unmanaged(pod)
    }
    for owner in {owner for pod in filter(is_active, pods) for owner in controllers_of(pod)}:
        if (owner.group, owner.kind) == ("kubevirt.io", _INSTANCE) and await _stays_off(client, owner):
            found.add(owner)
    return sorted(found, key=str)


async def _stays_off(client: Client, reference: Reference) -> bool:
    """An eviction shuts the guest down in an orderly way, which even RerunOnFailure takes for its owner's wish.

    Source: KubeVirt (6676edd14f), syncRunStrategy in pkg/virt-controller/watch/vm/vm.go.
    """
    objects, root = Objects(client), f"{_KUBEVIRT}/namespaces/{reference.namespace}"
    instance = await objects.get(f"{root}/virtualmachineinstances/{reference.name}")
    if instance is None or field_of(instance, "metadata.deletionTimestamp") or _migrates(instance):
        return False
    owner = next(iter(controllers_of(instance)), None)
    if owner and owner.kind != "VirtualMachine":  # A VirtualMachineInstanceReplicaSet creates another instance.
        return False
    spec = (await objects.get(f"{root}/virtualmachines/{reference.name}") or {}).get("spec") or {}
    return spec.get("runStrategy") != "Always" and spec.get("running") is not True


def _migrates(instance: Object) -> bool:
    """KubeVirt copies the cluster's strategy into each new instance (admitLauncherPod in pod-eviction-admitter.go)."""
    strategy = field_of(instance, "spec.evictionStrategy")
    conditions = {item.get("type"): item.get("status") for item in field_of(instance, "status.conditions") or ()}
    can_migrate = conditions.get("LiveMigratable") == "True"
    return strategy == "External" or (can_migrate and strategy in ("LiveMigrate", "LiveMigrateIfPossible"))


async def find_protected(client: Client, pods: Sequence[Pod], check: WorkloadCheck) -> list[Reference]:
    """Return the casualties that stop a guarded drain. Raises KubernetesError."""
    included = [pod for pod in pods if pod["metadata"]["namespace"] not in check.excluded_namespaces]
    return await find_casualties(client, included)


def describe(casualties: Collection[Reference]) -> list[str]:
    """Return one phrase for each kind."""
    phrases = []
    for kind, title in _TITLES.items():
        if names := [f"{item.namespace}/{item.name}" for item in casualties if item.kind == kind]:
            phrases.append(f"{title}: {', '.join(names)}")
    return phrases


def describe_fix(casualties: Iterable[Reference]) -> str:
    fixes = "; ".join(_FIXES[kind] for kind in sorted({item.kind for item in casualties}))
    return (
        f"{fixes}; or add their namespace to rollout.workloadCheck.excludeNamespaces, and run the command again;"
        f" to evict them once, set {SKIP}=1"
    )
