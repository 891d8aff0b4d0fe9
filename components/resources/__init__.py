"""The resource classes of the talos-lifecycle provider, which ``talos_stacks.lifecycle_provider`` implements."""
