"""A combination on Proxmox VE while it runs. It records the VMs, and its operator follows the advice of an error."""

import copy
import re
import shlex
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass, field

from tests.search.clusters import Json
from tests.search.stacks.commands import LEFT_OUT
from tests.search.stacks.terminal import Transcript
from tests.search.stacks.trial import Trial
from tests.search.vms.datacenter import Datacenter
from tests.search.vms.oracle import Period

_SUGGESTION = re.compile(r"`talos-stacks ([^`]+)`|(?:resume with|To resume, run):\s+talos-stacks (.+)")
_INTO_LAB = re.compile(r"talos-stacks lab run --stack \S+ -- ")
"""A trial's commands run in the lab already."""
_PLACEHOLDER = re.compile(r"\b[A-Z]{2,}\b")
_CHANGES_NO_CLUSTER = tuple(f"{name} " for names in LEFT_OUT.values() for name in names)


@dataclass
class VmTrial(Trial):
    """``periods`` has the VMs as they were during each attempt."""

    periods: list[Period] = field(default_factory=list)
    _states: list[Json] = field(default_factory=list)
    _modified: int = 0
    _is_abandoned: bool = False

    @property
    def datacenter(self) -> Datacenter:
        return self.site.datacenter

    def abandon(self, process: subprocess.Popen) -> None:
        """Press Ctrl-C, and again once the command offers that."""
        self.interrupt(process)
        self._is_abandoned = True
        self.stage, self.at_stage = self.after_output("Ctrl-C again"), self.interrupt

    def operate(self, words: Sequence[str]) -> None:
        """Run a command. If it fails, paste the command that it suggests, and then try again."""
        self.run(words)
        assert not (self.stage or self.before_answer), f"the command ended before the disturbance:\n{self.last.output}"
        if self.afterwards:
            self.afterwards()
        advice = suggested_command(self.last.output.removeprefix(self.last.shown)) if self.last.code else []
        if advice:
            self.run(advice)
        if (advice or self.afterwards) and advice[:1] != [words[0]]:
            self.run(words)

    def run(self, words: Sequence[str]) -> Transcript:
        self._states, self._is_abandoned = [self.datacenter.read()], False
        transcript = super().run(words)
        self._end_period(
            output=transcript.output,
            plan=transcript.shown,
            has_applied=transcript.code == 0 and (words[0] in ("up", "replace") or "--talosconfig" in words),
            refreshes="--refresh" in words or "refreshes the state" in transcript.output,
            can_report=not self._is_abandoned,
        )
        return transcript

    def _before_answer(self) -> None:
        self._end_period(plan="", can_report=False)
        super()._before_answer()
        self._states = [self.datacenter.read()]

    def _meanwhile(self, process: subprocess.Popen, output: str) -> None:
        super()._meanwhile(process, output)
        modified = self.datacenter.path.stat().st_mtime_ns
        if modified != self._modified:
            self._modified = modified
            self._states.append(self.datacenter.read())

    def _end_period(self, **outcome: object) -> None:
        states = [*self._states, self.datacenter.read()]
        self.periods.append(Period(copy.deepcopy(self.topology), states, **outcome))


def suggested_command(output: str) -> list[str]:
    """Return the arguments of the first command that follows an error, is complete, and can change a cluster."""
    errors = _INTO_LAB.sub("", output[max(output.find("error"), 0) :])
    for quoted, resuming in _SUGGESTION.findall(errors):
        line = quoted or resuming
        if not line.startswith(_CHANGES_NO_CLUSTER) and not _PLACEHOLDER.search(line):
            words = shlex.split(line)
            # Pulumi's own question is a menu, which the terminal cannot answer.
            return [*words, "--yes"] if words[0] == "pulumi" else words
    return []
