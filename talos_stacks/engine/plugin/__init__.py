"""The ``talos-lifecycle`` Pulumi provider, which exposes the operations of ``lifecycle`` as resources."""
