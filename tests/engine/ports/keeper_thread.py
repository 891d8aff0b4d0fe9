"""Run the port keeper in a thread, where a test's mocks apply. test_port_keeper.py runs the real process."""

import asyncio
import os
import threading

from talos_stacks.engine.ports import port_keeper, port_leases


class KeeperThread:
    def __init__(self, stack, _environment):
        messages, self.stdin = _pipe()
        self.stdout, answers = _pipe()
        self.returncode = 1

        def serve():
            with messages, answers:
                self.returncode = asyncio.run(port_keeper.serve(stack, messages, answers))

        self._thread = threading.Thread(target=serve)
        self._thread.start()

    def communicate(self):
        self.stdin.close()
        self._thread.join()
        self.stdout.close()


def _pipe():
    reading, writing = os.pipe()
    return os.fdopen(reading, "rb", buffering=0), os.fdopen(writing, "wb", buffering=0)


def keep_ports_in_thread(monkeypatch):
    monkeypatch.setattr(port_keeper, "_start_process", KeeperThread)
    monkeypatch.setattr(port_leases, "POLL_SECONDS", 0.02)
