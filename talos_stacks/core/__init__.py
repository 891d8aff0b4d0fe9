"""Small utilities that any package may use. They import nothing else from talos-stacks."""
