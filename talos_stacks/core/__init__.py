"""The console, secrets, files, polling and other basics. They import nothing else from talos-stacks."""
