"""A simulated kubeadm cluster to migrate from: files written by the real kubeadm, on machines without Talos."""
