"""Preflight checks that decide whether a kubeadm cluster is ready to migrate to Talos.

``preflight`` is a pure function of the provided objects. ``CHECKS`` lists the checks by id.
"""

from talos_stacks.migration.kubeadm.preflight.checks import CHECKS, LISTS, preflight, repeated_findings
from talos_stacks.migration.kubeadm.preflight.cluster import MigrationTarget, PreflightCluster
from talos_stacks.migration.kubeadm.preflight.remediations import TOKEN_FILE, read_token, remediation_files
from talos_stacks.migration.kubeadm.preflight.report import Report
