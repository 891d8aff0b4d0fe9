equivalent:
  talos_stacks/engine/recovery.py:
    'recover always Leftovers(deployment)': It only saves an export, because _repair looks for leftovers again.
