"""What pulumi runs: the program that requirements.txt names. It reads the stack file, and patches/ beside it."""

import talos_stacks

talos_stacks.program()
