"""Reads what a running kubeadm cluster is made of, handed in as texts: this room opens no file and asks nobody."""
