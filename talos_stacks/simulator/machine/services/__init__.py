"""The Talos services of a simulated machine (etcd, the kubelet, the VIP election) and their status."""
