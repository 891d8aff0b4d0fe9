"""Find, run and recover the Pulumi CLI. This package does not depend on the simulator.

``command`` is the ``talos-stacks-pulumi`` wrapper. ``stack`` runs Pulumi and captures its output, ``tools`` finds or
builds the binary, and ``recover`` cleans up after an interrupted update.
"""
