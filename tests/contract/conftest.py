"""Fixtures of the contract tests."""

from tests.simulator.machine.conftest import lab

__all__ = ["lab"]
