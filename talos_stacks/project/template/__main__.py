"""The Pulumi program. It creates the cluster that the stack file and patches/ describe."""

import talos_stacks

talos_stacks.program()
