"""Proxmox VE: its checks, the identity of its VMs, and the VMs that an update has left behind."""
