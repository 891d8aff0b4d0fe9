"""Fail every remote call of every operation, and judge each run from the cluster in memory."""
