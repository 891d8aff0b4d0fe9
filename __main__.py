"""The Pulumi program: a foundation, a cluster, or both, as the stack file describes them."""

import talos_stacks

talos_stacks.program()
