"""Find, run and recover the Pulumi CLI, and serve it as a provider.

``command`` is behind ``talos-stacks pulumi``, and ``stack`` runs Pulumi and captures its output. The other commands
read a stack through ``stack_file``, ``backend`` and ``stack_state``, and reach its nodes through ``cluster``. ``tools``
finds the binaries, ``ports`` opens a gateway's ports, ``destroy`` guards a destroy, and ``plugin`` is the provider.
"""
