"""What is known about the releases of Talos, Kubernetes and etcd: their numbers, features and upgrade paths."""
