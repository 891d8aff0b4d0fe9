"""Python port of Talos's pkg/machinery: generate, patch, parse and validate machine configs, and generate secrets.

- ``generate`` builds the base documents for a version contract and applies ``patches`` to them.
- ``configuration`` parses a config the way a given Talos release does, and ``validation`` runs the ``checks`` on it.
- ``structure`` holds each release's config schema. ``yaml`` and ``cel`` reproduce the Go libraries that Talos uses.
- ``pki``, ``secrets`` and ``importing`` create, serialize and import cluster secrets.

tests/oracle compares the results with the Go library. The error messages are our own.
"""

from typing import TYPE_CHECKING

from talos_stacks.core.process import lazy_exports

if TYPE_CHECKING:
    from talos_stacks.machinery.exports import *  # noqa: F403
else:
    # The provider and the commands that only need `releases` start without cryptography.
    __getattr__ = lazy_exports(__name__, f"{__name__}.exports")
