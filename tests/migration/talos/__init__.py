"""Tests of clusters that become stacks."""
