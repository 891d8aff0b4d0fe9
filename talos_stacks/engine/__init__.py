"""Find, run and recover the Pulumi CLI. This package does not depend on the simulator.

``command`` is behind ``talos-stacks pulumi``, and ``stack`` runs Pulumi and captures its output. Each subpackage
has one subject around a run of Pulumi, such as ``tools`` for the binary and ``recovery`` for an interrupted update.
"""
