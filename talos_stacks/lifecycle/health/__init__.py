"""Decide whether nodes are healthy, and whether etcd keeps quorum when one of them stops.

- ``conditions`` defines health checks, ``polling`` waits for them, and ``cluster`` combines them into health gates.
- ``etcd`` queries the members. ``members`` and ``quorum`` decide whether a control plane may reboot or leave.
"""
