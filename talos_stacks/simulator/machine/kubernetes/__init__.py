"""The real Kubernetes control plane on a simulated machine (LAB_KUBERNETES=real), and a kubelet that joins it."""
