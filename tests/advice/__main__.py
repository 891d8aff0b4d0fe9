"""Print all advice with its destructive actions, and count how much of it tests follow: ``python -m tests.advice``."""

import sys

from tests.advice.collection import guide_steps, messages
from tests.advice.destructive import actions_in, is_followed

for advice in (*messages(), *guide_steps()):
    labels = actions_in(advice)
    if labels:
        labels.append("followed" if is_followed(advice) else "only read")
    sys.stdout.write(f"{advice.file}:{advice.line}: [{', '.join(labels)}] {advice.text!r}\n")

for kind, collected in (("messages", messages()), ("guide steps", guide_steps())):
    destructive = [advice for advice in collected if actions_in(advice)]
    tested = sum(map(is_followed, destructive))
    counts = f"{len(destructive)} destructive, {tested} followed, {len(destructive) - tested} only read"
    sys.stdout.write(f"{len(collected)} {kind}: {counts}\n")
