"""Snapshots of etcd: taken from a member, checked, encrypted with age, kept, read again; never in clear on a disk."""
