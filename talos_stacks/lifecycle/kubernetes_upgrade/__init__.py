"""Upgrade Kubernetes on all nodes, without rebooting or draining any.

1. Check the upgrade path, removed flags and APIs, and the health of every node.
2. Pull the new images on every node.
3. Upgrade kube-apiserver, kube-controller-manager, kube-scheduler and kube-proxy in this order, each on one control
   plane at a time. The VIP moves away before an API server restarts.
4. Upgrade the kubelets one at a time, control planes first.

Each change patches one image in the machine config, then waits until that image runs.
"""
