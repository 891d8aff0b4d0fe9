"""What runs when a component first finds itself under ``pulumi.runtime.set_mocks``.

The support for mocks imports every component, so no component can import it. The package registers it here instead.
"""

from collections.abc import Callable

EXTENSIONS: list[Callable[[], None]] = []
