"""Read and migrate the previous Pulumi state.

A Pulumi program sees its state only in a state migration, which `migrations` provides. The results are available once
the URN of the component with that migration has resolved. `guards` checks them.
"""
