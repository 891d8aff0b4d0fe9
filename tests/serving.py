"""Run an HTTP server for a test in a thread."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import HTTPServer
from threading import Thread


@contextmanager
def serve_in_thread(server: HTTPServer) -> Iterator[str]:
    """Serve until the block ends, and yield the server's URL."""
    print_error = server.handle_error

    def handle_error(*arguments):
        """A client may hang up at any time. Pulumi does that when it exits with a request under way."""
        if not isinstance(sys.exception(), ConnectionError):
            print_error(*arguments)

    server.handle_error = handle_error
    thread = Thread(target=server.serve_forever, args=(0.01,))
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
