"""The careless operator on Proxmox VE."""
