"""Print all advice, with the destructive actions in it: ``python -m tests.advice``."""

import sys

from tests.advice.collection import guide_steps, messages
from tests.advice.destructive import actions_in

for advice in (*messages(), *guide_steps()):
    sys.stdout.write(f"{advice.file}:{advice.line}: [{', '.join(actions_in(advice))}] {advice.text!r}\n")
