"""Write fake programs."""

from pathlib import Path

FAKE_GO = '[ "$1" = build ] || exit 0\nwhile [ "$1" != -o ]; do shift; done\n'
"""The start of a ``go`` that lists no packages. What follows runs for a build, with the output path in ``$2``."""


def script(path: Path, text: str) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path
