"""Access to ../shared, a folder outside the checkout with schemas and recordings of the real systems."""

import os
from pathlib import Path

import pytest

from tests.ci import IS_CI

_ROOT = Path(__file__).resolve().parents[2] / "shared"


def shared(path: str) -> Path:
    """Return a file of the shared folder; without it, fail in CI and skip the test elsewhere.

    A CI runner that cannot have the folder sets WITHOUT_SHARED.
    """
    file = _ROOT / path
    if not file.exists():
        message = f"../shared/{path} is missing beside the checkout"
        if IS_CI and not os.environ.get("WITHOUT_SHARED"):
            pytest.fail(message)
        pytest.skip(message)
    return file
