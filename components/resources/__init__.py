"""The resource classes of the talos-lifecycle provider, which ``talos_stacks.engine.plugin`` implements."""
