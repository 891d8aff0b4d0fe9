"""Migrate a kubeadm cluster to Talos, or import a Talos cluster."""
