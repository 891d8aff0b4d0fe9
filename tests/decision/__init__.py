"""Enumerate the states of a rollout that fails, and of the attempts that follow."""
