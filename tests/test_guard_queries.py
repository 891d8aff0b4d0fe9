"""A query that gets no answer returns ``Unknown``, not a value that also means "no"."""

import ast
import re

import pytest

from tests.checkout import ROOT

pytestmark = pytest.mark.slow

FOLDERS = ("components/rollout", "talos_stacks/lifecycle/health", "talos_stacks/lifecycle")
CLIENT_ERROR = re.compile(r"(Talos|Kubernetes\w*|Redfish|Operation)Error|NotReady|CLIENT_ERRORS")
EMPTY = {"return", *(f"return {value}" for value in ("None", "False", "''", "0", "0.0", "()", "[]", "{}", "set()"))}
EXISTING = {
    "components/rollout/located_nodes.py:_delete_node",
    "lifecycle/health/clocks.py:is_waiting_for_clock",
    "lifecycle/health/clocks.py:node_time",
    "lifecycle/health/conditions.py:in_maintenance",
    "lifecycle/health/kubelet.py:last_error",
    "lifecycle/health/etcd.py:_has_kubeadm_node",
    "lifecycle/health/etcd_alarms.py:active_alarms",
    "lifecycle/health/etcd_maintenance.py:_alarms",
    "lifecycle/health/identity.py:_list_members",
    "lifecycle/health/identity.py:require_identity",
    "lifecycle/health/pulling.py:explain_failed_pull",
    "lifecycle/workload/shortfalls.py:_last_warning",
    "lifecycle/node/config_change.py:has_config",
    "lifecycle/node/config_trial.py:running_early_config",
    "lifecycle/node/losses.py:describe_erased_disks",
    "lifecycle/node/kubernetes_node.py:describe_absent_nodes",
    "lifecycle/node/lease_gate.py:is_renewed_within",
    "lifecycle/node/leftover_cordons.py:remove_leftover_cordons",
    "lifecycle/node/losses.py:find_kept_mounts",
    "lifecycle/node/config_change.py:uncordon_node",
    "lifecycle/rollout/health.py:find_vip_holders",
    "lifecycle/talos_upgrade/run.py:_is_same_boot",
}
"""The functions that did so before ``Unknown`` existed. This set may only shrink."""


def returns_empty(statements):
    return bool(statements) and ast.unparse(statements[0]) in EMPTY


def names_client_error(node):
    return bool(CLIENT_ERROR.search(ast.unparse(node)))


def hides_an_error(function):
    """Return whether a handler, or the statement after a ``suppress`` block, does nothing but return an empty value."""
    for node in ast.walk(function):
        is_handler = isinstance(node, ast.ExceptHandler) and node.type and names_client_error(node.type)
        if is_handler and returns_empty(node.body):
            return True
        is_suppressed = isinstance(node, ast.With) and names_client_error(node.items[0])
        has_result = is_suppressed and any(isinstance(inner, ast.Return) for inner in ast.walk(node))
        if has_result and returns_empty(function.body[-1:]):
            return True
    return False


def functions_in(path):
    """Yield the functions and methods of a module, without the nested ones."""
    for node in ast.parse(path.read_text()).body:
        for member in node.body if isinstance(node, ast.ClassDef) else [node]:
            if isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef):
                yield member


def test_no_further_function_turns_an_error_of_a_client_into_an_empty_value():
    """Return ``Unknown`` from lifecycle/health/unmet.py instead. Remove a function that no longer does so."""
    found = set()
    for folder in FOLDERS:
        for path in (ROOT / folder).rglob("*.py"):
            module = path.relative_to(ROOT).as_posix().removeprefix("talos_stacks/")
            found |= {f"{module}:{function.name}" for function in functions_in(path) if hides_an_error(function)}
    assert found == EXISTING
