"""The suite's steps for one Proxmox VE host, on which it creates its own VMs."""
