"""Benchmarks, generators and release scripts. They need a checkout and are not in the wheel."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
"""The root of the checkout."""
