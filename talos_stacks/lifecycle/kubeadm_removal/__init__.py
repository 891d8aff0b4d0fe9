"""Kubeadm removal."""
