"""What a new Talos minor version changes on a running node, whatever the contract."""
