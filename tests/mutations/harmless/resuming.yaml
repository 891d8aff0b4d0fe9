equivalent:
  talos_stacks/state/update_records.py:
    'of never not (is_unfinished or unchecked)': The targets are then unpacked, and limited to no nodes.
wording:
  components/nodes/guards.py:
    '_reject always inputs': It words the cause if no input differs. The replacement is rejected with the same advice.
