"""Write each result of the day-2 benchmark as a Markdown section."""

import os
from pathlib import Path

from tools.bench.day_two_results import Result
from tools.bench.sections import replace_section

MAX_LOAD_PER_CORE = 1.5
"""The highest load average per core at which the results reflect the program rather than the machine."""


def write(part: str, result: Result, document: Path) -> str:
    """Replace or append the section of one part, and return its text."""
    text = section(result, os.getloadavg()[1], os.cpu_count() or 1)
    replace_section(document, f"<!-- {part}: written by make bench -->", f"<!-- end of {part} -->", text)
    return text


def section(result: Result, load: float, cores: int) -> str:
    """Return the table, with a note if the machine was too busy."""
    noisy = "" if load <= MAX_LOAD_PER_CORE * cores else ", which is **too high for reliable times**"
    lines = [f"| {name} | {value} |" for name, value in (("measurement", "result"), ("---", "---"), *result.rows())]
    return "\n".join([f"{cores} cores, load average {load:.1f}{noisy}.", "", *lines])
