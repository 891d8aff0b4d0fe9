"""Load the checkout's top-level ``components/`` as ``talos_stacks.components``.

The wheel has the package itself in place of this file. Loading it by path keeps a user's own ``components`` visible.
"""

import sys
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from components import *  # noqa: F403
else:
    _spec = spec_from_file_location(__name__, Path(__file__).resolve().parents[1] / "components" / "__init__.py")
    sys.modules[__name__] = module_from_spec(_spec)
    _spec.loader.exec_module(sys.modules[__name__])
