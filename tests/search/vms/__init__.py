"""Edits of a node meet the conditions of its VM in Proxmox VE. The whole stacks share this oracle."""
