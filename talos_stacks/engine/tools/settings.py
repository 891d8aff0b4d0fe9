"""The environment variables that say where a missing tool may come from."""

import os
import re

from talos_stacks.engine.tools.build import ToolError
from talos_stacks.engine.tools.release import GITHUB
from talos_stacks.project import is_simulated

DOWNLOADS_VARIABLE = "TALOS_STACKS_DOWNLOADS"
"""``off``, or the URL of a mirror that takes the place of https://github.com."""
FALLBACK_VARIABLE = "TALOS_STACKS_GO_FALLBACK"
"""``off`` makes a failed download an error instead of the start of a Go build. The pipelines set it."""
PIN_VARIABLE = "TALOS_STACKS_PINNED_PULUMI"
"""``on`` accepts no other Pulumi than the pinned release, whatever is on PATH. The pipelines set it."""
_MIRROR = re.compile(
    r"https?://([^/?#\s]*@)?([a-z0-9_-]+(\.[a-z0-9_-]+)*\.?|\[[0-9a-f:.]+\])(:\d{1,5})?(/[^?#@\s]*)?", re.I
)


def download_host() -> str | None:
    """Return the URL to download releases from, or None if downloads are off. Raises ToolError."""
    value = os.environ.get(DOWNLOADS_VARIABLE, "").strip()
    if value.lower() == "off":
        return None
    if value and not _MIRROR.fullmatch(value):
        shown = "the value" if {*"@?"} & {*value} else f'"{value}"'  # it may contain a password or a token
        raise ToolError(
            f"{DOWNLOADS_VARIABLE}: {shown} is neither off nor the URL of a mirror without a query, such as"
            " https://mirror.example.net/github; correct or unset it"
        )
    return value.rstrip("/") or GITHUB


def is_mirror(host: str) -> bool:
    """Return whether a result of ``download_host`` is not where the makers publish their releases."""
    return host != GITHUB


def is_fallback_allowed() -> bool:
    """Return whether Go may build a tool whose release cannot be downloaded. Raises ToolError."""
    value = os.environ.get(FALLBACK_VARIABLE, "").strip()
    if value.lower() not in ("", "on", "off"):
        raise ToolError(f'{FALLBACK_VARIABLE}: "{value}" is neither on nor off; correct or unset it')
    return value.lower() != "off"


def requires_pinned_pulumi() -> bool:
    """Return whether only the pinned Pulumi may run. A lab has chosen its Pulumi at its start, and needs that one."""
    return os.environ.get(PIN_VARIABLE, "").strip().lower() not in ("", "off") and not is_simulated()
