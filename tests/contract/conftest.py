"""Fixtures of the contract tests."""

from tests.lab.machine.conftest import lab

__all__ = ["lab"]
