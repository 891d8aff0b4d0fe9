"""A minimal Kubernetes API server on top of the real etcd. The lab uses it unless LAB_KUBERNETES=real."""
