"""Rotate the Talos, Kubernetes and etcd CAs and the bootstrap token of a running cluster.

The new secrets are generated and stored first (``steps``). Each CA is then rotated in three steps, and every node
completes a step before the next one starts (``ca``):

1. Trust the new CA in addition to the old one.
2. Issue certificates from the new CA, and keep trusting the old one.
3. Drop the old CA.

A new Kubernetes CA restarts the pods (``pod_restart``). Only the control planes have the etcd CA (``etcd_ca``).

The bootstrap token comes last: create its Secret, update every machine config, and delete the old Secrets.
"""
