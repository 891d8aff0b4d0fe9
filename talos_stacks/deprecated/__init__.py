"""Keep Python code that was written for earlier releases working, with a warning that names the successor."""

from talos_stacks.deprecated.members import renamed
from talos_stacks.deprecated.modules import forward, install, run
