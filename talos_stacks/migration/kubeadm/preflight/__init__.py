"""Whether a kubeadm cluster can begin to move to Talos: one function of what was handed in, and its findings."""

from talos_stacks.migration.kubeadm.preflight.checks import CHECKS, LISTS, foreseen, preflight
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster, Plan
from talos_stacks.migration.kubeadm.preflight.remediations import TOKEN_FILE, cures, read_token
from talos_stacks.migration.kubeadm.preflight.report import Problem, Report, Severity

__all__ = [
    "CHECKS",
    "LISTS",
    "TOKEN_FILE",
    "Cluster",
    "Plan",
    "Problem",
    "Report",
    "Severity",
    "cures",
    "foreseen",
    "preflight",
    "read_token",
]
