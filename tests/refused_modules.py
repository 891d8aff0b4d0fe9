"""Skip the tests of a third-party program whose pinned Go modules the module proxy refuses to serve.

No change in this repository can make such a program build. Any other build error still fails CI.
"""

import re

REASON = "the Go module proxy refuses a pinned module"


def is_refused(error):
    """Return whether a build failed because the proxy answered 403 for a module."""
    return re.search(r"reading \S+/@v/\S+: 403 Forbidden", str(error)) is not None
