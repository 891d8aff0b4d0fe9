"""Say how to go on after Kubernetes has rejected an object. Only kinds that are known to hold no data are deleted."""

import shlex

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.kubernetes.objects import Object, Reference
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.manifests.errors import is_immutable_error

CORRECT = "correct the manifest or revert the change"
_MANUAL = "docs/how-to/manifests.md#if-kubernetes-rejects-an-object"
_STORED_AS = "talos-stacks.dev/stored-as"
_DEFINITION = ("apiextensions.k8s.io", "CustomResourceDefinition")

_PODS = "its pods stop until then, and lose their emptyDir volumes"
_KEYS = "keys that the stack does not set are lost"
_PERMISSIONS = "its subjects lack these permissions until then"
_COST_OF_RECREATING = {
    ("", "ConfigMap"): _KEYS,
    ("", "Secret"): _KEYS,
    ("", "Service"): "it can get new addresses, and a cloud deletes its load balancer",
    ("apps", "DaemonSet"): _PODS,
    ("apps", "Deployment"): _PODS,
    ("batch", "Job"): "it runs again, and its old pods and their logs are lost",
    ("networking.k8s.io", "IngressClass"): "its Ingresses are not served until then",
    ("node.k8s.io", "RuntimeClass"): "running pods stay",
    ("rbac.authorization.k8s.io", "ClusterRoleBinding"): _PERMISSIONS,
    ("rbac.authorization.k8s.io", "RoleBinding"): _PERMISSIONS,
    ("scheduling.k8s.io", "PriorityClass"): "running pods stay",
    ("storage.k8s.io", "CSIDriver"): "existing volumes stay",
    ("storage.k8s.io", "StorageClass"): "existing volumes stay",
}
_COPY = "or add one with another name, and copy the data before you remove this one from the manifest"
_DELETED_WITH = {
    _DEFINITION: "every object of its kind",
    ("", "Namespace"): "everything in it",
    ("", "PersistentVolume"): "the volume's data",
    ("", "PersistentVolumeClaim"): "the volume's data",
}


def describe_fix(reference: Reference, error: KubernetesError, desired: Object, live: Object | None) -> str:
    """Return the fix for a rejected object. ``live`` is None if it does not exist, or if no field was rejected."""
    kind = (reference.group, reference.kind)
    if live is None:
        return CORRECT
    if kind == _DEFINITION and all(cause.field.startswith("status.storedVersions") for cause in error.causes):
        return _describe_migration(reference.name, desired, live)
    if not is_immutable_error(error):
        return CORRECT
    if kind in _COST_OF_RECREATING and not _has_ephemeral_claims(live):
        return (
            f"revert the change, or recreate the object: run `{_delete_command(reference)}`, then `up` again;"
            f" {_COST_OF_RECREATING[kind]}"
        )
    if kind == ("apps", "StatefulSet"):
        return (
            f"revert the change, or recreate the object: run `{_delete_command(reference)} --cascade=orphan`, which"
            f" keeps its pods and their claims, then `up` again ({_MANUAL})"
        )
    data = _DELETED_WITH.get(kind, "the data that it manages")
    alternative = "" if kind == _DEFINITION else f", {_COPY}"
    return f"revert the change{alternative}; do not delete the object, as that can delete {data} ({_MANUAL})"


def _has_ephemeral_claims(workload: Object) -> bool:
    """Return whether the pods of a workload own claims, which are deleted with them."""
    pod = workload.get("spec", {}).get("template", {}).get("spec", {})
    return any("ephemeral" in volume for volume in pod.get("volumes") or ())


def _delete_command(reference: Reference) -> str:
    resource = f"{reference.kind.lower()}.{reference.group}".removesuffix(".")
    namespace = ["-n", reference.namespace] if reference.namespace else []
    return shlex.join(["kubectl", *namespace, "delete", resource, reference.name])


def _storage_version(definition: Object) -> str:
    versions = definition["spec"]["versions"]
    return str(next((version for version in versions if version.get("storage")), versions[0])["name"])


def _describe_migration(name: str, desired: Object, live: Object) -> str:
    """Describe the storage migration for a CRD that drops a version in which objects may still be stored."""
    kept = [version["name"] for version in desired["spec"]["versions"]]
    dropped = [version for version in live["status"]["storedVersions"] if version not in kept]
    problem = (
        f"its objects may still be stored as {join_names(dropped)}, which the manifest drops, so they need a storage"
        " migration; do not delete the CRD, as that deletes every object of its kind"
    )
    storage = _storage_version(live)
    if storage not in kept:
        return (
            f"{problem}. First run `up` with a CRD that still has {storage} but stores {_storage_version(desired)},"
            f" such as that of a release in between. Then run `up` with this manifest, which prints the commands"
            f" ({_MANUAL})"
        )
    rewrite = f"kubectl annotate {name} --all --all-namespaces --overwrite {_STORED_AS}={storage}"
    status = shlex.quote(f'{{"status":{{"storedVersions":["{storage}"]}}}}')
    record = f"kubectl patch crd {name} --subresource status --type merge -p {status}"
    return (
        f"{problem}. Store each as {storage} with `{rewrite}`. Only if that reports no error, run `{record}`,"
        f" then `up` again ({_MANUAL})"
    )
