equivalent:
  components/nodes/proxmox/identity.py:
    'outputs never vm is None (2)': A node without a VM is new, which the other operand tests. This one narrows the type.
  talos_stacks/core/machine_identity.py:
    'other_node never not hostname': No node has an empty name, so the search that follows finds none either.
wording:
  talos_stacks/lifecycle/inspection/disk_identity.py:
    'describe_contents always formats': It chooses the text for a disk that has nothing to list.
