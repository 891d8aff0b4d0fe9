"""The code in the library guide."""

import re
import shutil

from tests.checkout import ROOT


def snippet(phrase, page="library"):
    """Return the only Python block with this phrase."""
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / f"docs/how-to/{page}.md").read_text(), re.S)
    (block,) = (block for block in blocks if phrase in block)
    return block


def write_program(folder):
    """Write the guide's first program, beside a fake of the SDK that it imports."""
    (folder / "__main__.py").write_text(snippet("kubernetes.core.v1.Namespace"))
    shutil.copy(ROOT / "tests/components/fake_kubernetes.py", folder / "pulumi_kubernetes.py")
