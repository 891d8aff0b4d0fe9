"""The folder beside the checkout that holds schemas and recordings of the real parts."""

import os
from pathlib import Path

import pytest

_ROOT = Path(__file__).resolve().parents[2] / "shared"


def shared(path: str) -> Path:
    """Return a file of the shared folder; skip the test without it, but fail in CI if only the file is missing."""
    file = _ROOT / path
    if not file.exists():
        message = f"../shared/{path} is missing beside the checkout"
        if os.environ.get("CI") and _ROOT.exists():
            pytest.fail(message)
        pytest.skip(message)
    return file
