"""What in the source changes a cluster, and why some of it is not in the table."""

import ast
import re

from talos_stacks.clients.talos import Client
from talos_stacks.core import tokens
from tests.checkout import ROOT

NOT_SWEPT = {
    "It runs Pulumi, whose steps are in the table": ("up", "pulumi", "replace", "rotate-ca", "rotate-token"),
    "It only reads the cluster": ("access", "export", "etcd snapshot"),
    "It contacts no node": (tokens.GUARD, tokens.IMAGE_FILE, tokens.PASSWORD, tokens.ROTATED_SECRETS),
}
"""The commands and resources that are not in the table, besides those that the whole stacks leave out."""
NOT_REACHED = {
    "It runs only after a failure, so the faults lead to it": ("talos_stacks/lifecycle/node/config_trial.py::unstage",),
    "It needs a node without its images, as in lifecycle/health/test_pulling.py": (
        "talos_stacks/lifecycle/health/pull_retry.py::_PullRetry._restart",
    ),
    "It needs an etcd that has failed to start, as in lifecycle/health/test_local_etcd.py": (
        "talos_stacks/lifecycle/snapshots/restore.py::_reboot_failed",
    ),
    "It needs pods that mount the CA, as in lifecycle/rotation/test_pod_restart.py": (
        "talos_stacks/lifecycle/rotation/pod_restart.py::_advance",
    ),
    "It needs a change of taints, as in components/rollout/test_drift.py": (
        "talos_stacks/clients/kubernetes/nodes.py::patch",
    ),
    "It needs a kubeadm PKI, as in components/test_cluster_from_pki.py": (
        "components/rollout/kubeadm_admins.py::bind_kubeadm_admins",
    ),
    "It only records that the preflight has passed": ("components/rollout/migration_checks.py::require_preflight",),
}
"""The functions with a changing call that no operation of the table makes while all of its calls work."""
_KUBERNETES_CHANGES = ("apply", "delete", "merge", "post")
_CLIENT = re.compile(r"(client|api|writer|issuer|reviewer)$|\.(client|anonymous)\(")
_ELSEWHERE = re.compile(r"simulator/|clients/talos/|scaleway|openstack")


def changing_functions():
    """Yield each function that calls a changing method of a Talos client or a Kubernetes client."""
    guarded = (name for name, method in vars(Client).items() if hasattr(method, "__wrapped__"))
    methods = {*guarded, *_KUBERNETES_CHANGES}
    for file in (*ROOT.glob("talos_stacks/**/*.py"), *ROOT.glob("components/**/*.py")):
        path, text = str(file.relative_to(ROOT)), file.read_text()
        if "async " in text and not _ELSEWHERE.search(path):
            yield from (f"{path}::{name}" for name in _callers(ast.parse(text), methods))


def _callers(node, methods, *scope):
    """A nested function counts as the function around it."""
    is_in_function = bool(scope) and not isinstance(scope[-1], ast.ClassDef)
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef) and not is_in_function:
        scope = (*scope, node)
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in methods:
        is_dry_run = any(ast.unparse(keyword) == "dry_run=True" for keyword in node.keywords)
        if _CLIENT.search(ast.unparse(node.func.value)) and not is_dry_run:
            yield ".".join(definition.name for definition in scope)
    for child in ast.iter_child_nodes(node):
        yield from _callers(child, methods, *scope)
