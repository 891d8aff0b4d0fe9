"""The lines of the source that have led to a call, including those that started its asyncio task."""

import asyncio
import sys
from functools import cache

from tests.checkout import ROOT

_PACKAGES = ("talos_stacks/", "components/")
_RETRIES = ("talos_stacks/clients/talos/", "talos_stacks/lifecycle/health/polling.py")
"""The lines here are left out, so that a retry or a further poll has the site of the first attempt."""


def current_site():
    """Return the file, function and line of each frame of the source, innermost first."""
    frames = []
    frame = sys._getframe(1)
    while frame and frame.f_code.co_name != "run_forever":
        if path := _source_path(frame.f_code.co_filename):
            frames.append((path, frame.f_code.co_qualname, frame.f_lineno))
        frame = frame.f_back
    task = asyncio.current_task() if asyncio._get_running_loop() else None
    return (*frames, *getattr(task, "site", ()))


def record_task_sites(monkeypatch):
    create_task = asyncio.BaseEventLoop.create_task

    def create_task_with_site(loop, *arguments, **options):
        task = create_task(loop, *arguments, **options)
        task.site = current_site()
        return task

    monkeypatch.setattr(asyncio.BaseEventLoop, "create_task", create_task_with_site)


@cache
def _source_path(filename):
    path = filename.removeprefix(f"{ROOT}/")
    return path if path.startswith(_PACKAGES) and not path.startswith(_RETRIES) else ""
