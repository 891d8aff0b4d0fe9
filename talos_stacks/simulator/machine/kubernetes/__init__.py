"""The real Kubernetes components of a simulated control plane, and a kubelet that joins them."""
