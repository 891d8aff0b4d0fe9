equivalent:
  talos_stacks/pulumi_cli/recover.py:
    'recover always Leftovers(deployment)': It only saves an export, because _repair looks for leftovers again.
