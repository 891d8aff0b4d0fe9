"""Compare the stack file with the deployed state, and report errors, warnings and notes before anything changes.

`analysis` lists the rules. Each rule is a function of a ``StackChange``, in the module for its topic. `config_impact`
and `nodes` also report from resource hooks, because only Pulumi knows which resources will change.
"""
