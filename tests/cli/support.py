"""Run commands in tests and read what they write."""

from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).parents[2]
Run = Callable[..., tuple[int, str, str]]
