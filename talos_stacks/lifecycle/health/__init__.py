"""Decide whether nodes are healthy, and whether etcd keeps quorum when one of them stops."""
