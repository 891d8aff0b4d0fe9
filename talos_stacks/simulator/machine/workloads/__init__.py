"""The workloads of the mini API server: the operators of the health check presets, and their budgets."""
