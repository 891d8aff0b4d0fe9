equivalent:
  talos_stacks/pulumi_cli/recovery/recover.py:
    'recover always Leftovers(deployment)': It only saves an export, because _repair looks for leftovers again.
