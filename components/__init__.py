"""The Pulumi program: the only code that registers resources.

The package is imported as ``talos_stacks.components``, so its modules import each other relatively.
"""

from talos_stacks.deprecated import forward

if __name__ == "components":
    forward(__name__)  # otherwise a checkout would load every class twice
else:
    from .program import main as run_program
