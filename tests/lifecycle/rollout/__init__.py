"""Tests of the rollout's order, soak and reboot."""
