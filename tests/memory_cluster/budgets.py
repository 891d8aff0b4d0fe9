"""PodDisruptionBudgets, with the simulator's rules for their status and for evictions."""

from talos_stacks.clients.kubernetes.pods import is_ready
from talos_stacks.simulator.machine.workloads import budget_status, condition, rejection_cause


class Budgets:
    """``cluster.workloads.budgets``. It leaves alone the budgets that a test has added as plain objects."""

    def __init__(self, kubernetes):
        self._kubernetes = kubernetes
        self._budgets = []

    def add(self, controller, **spec):
        """Protect the pods of a controller. ``spec`` has a number as maxUnavailable or minAvailable."""
        metadata = {key: controller["metadata"][key] for key in ("name", "namespace")}
        budget = {"metadata": metadata, "spec": {"selector": controller["spec"]["selector"], **spec}}
        self._budgets.append(budget)
        self._kubernetes.add("poddisruptionbudgets", budget)
        self.reconcile()
        return budget

    def reconcile(self):
        for budget in self._budgets:
            budget["status"] = budget_status(budget, self._pods())

    def is_protected(self, pod):
        """Return whether the API server rejects the eviction of a pod now."""
        return bool(self._budgets and rejection_cause(_simplify(pod), self._budgets, self._pods()))

    def _pods(self):
        return [_simplify(pod) for pod in self._kubernetes.pods.values()]


def _simplify(pod):
    """Return a pod as the simulator has it: always with labels, and with a Ready condition that has no time."""
    status = {"phase": pod["status"]["phase"], "conditions": [condition("Ready", is_true=is_ready(pod))]}
    return {"metadata": {"labels": {}} | pod["metadata"], "status": status}
