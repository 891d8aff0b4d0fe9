"""Analyze a running kubeadm cluster: convert its configuration, import its PKI, run preflight checks, find leftovers.

Callers pass in the cluster's files and API objects. This package uses no network, and only ``preflight_inputs`` reads
files.
"""
