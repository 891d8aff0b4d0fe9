"""Offer a secret under a path that another process can read, without writing it to a disk."""

import atexit
import os
import shutil
import tempfile
import threading
from contextlib import suppress
from pathlib import Path


def share(name: str, content: bytes) -> str:
    """Return a path with this content until the process exits: a memfd on Linux, and a named pipe on macOS."""
    if hasattr(os, "memfd_create"):
        descriptor = os.memfd_create(name)
        with os.fdopen(descriptor, "wb", closefd=False) as memory:
            memory.write(content)
        return f"/proc/{os.getpid()}/fd/{descriptor}"
    folder = Path(tempfile.mkdtemp(prefix="talos-stacks-"))  # accessible only to this user
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    os.mkfifo(folder / name)
    threading.Thread(target=_serve, args=(folder / name, content), daemon=True).start()
    return str(folder / name)


def _serve(path: Path, content: bytes) -> None:
    """Write the content to each reader of a named pipe, one after the other.

    The next reader gets a new pipe. If this one were opened again, its reader could miss the end of the file.
    """
    successor = path.with_name(f"{path.name}.next")
    with suppress(FileNotFoundError):  # the process is exiting
        while True:
            # Without O_CREAT, the secret can never go into a regular file.
            with suppress(BrokenPipeError), os.fdopen(os.open(path, os.O_WRONLY), "wb") as pipe:
                os.mkfifo(successor)
                successor.replace(path)
                pipe.write(content)
