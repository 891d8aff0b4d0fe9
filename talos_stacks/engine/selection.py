"""Which resources a partial update acts on, as in Pulumi's pkg/resource/deploy/step_generator.go."""

from collections.abc import Sequence
from dataclasses import dataclass

from talos_stacks.engine.flags import EXCLUDE_FLAGS, TARGET_FLAGS
from talos_stacks.engine.invocation import is_enabled, option_values
from talos_stacks.engine.replace_targets import is_targeted


@dataclass(frozen=True)
class Selection:
    """The URNs and URN patterns that an update targets or excludes."""

    patterns: Sequence[str]
    is_exclusion: bool
    has_dependents: bool
    """Whether the flags extend to dependents. Those are unknown until all resources have been registered."""

    def may_include(self, urn: str) -> bool:
        """Return whether Pulumi might act on a resource."""
        is_named = is_targeted(urn, self.patterns)
        return not is_named if self.is_exclusion else is_named or self.has_dependents

    def may_skip(self, urn: str) -> bool:
        """Return whether Pulumi might leave a resource alone."""
        is_named = is_targeted(urn, self.patterns)
        return is_named or self.has_dependents if self.is_exclusion else not is_named

    def includes_all_within(self, component: str) -> bool:
        """Return whether Pulumi acts on every present and future child of the components with this type token."""
        if not self.is_exclusion:
            return "**" in self.patterns
        return not self.has_dependents and not any("*" in urn or component in urn for urn in self.patterns)


def current_selection(stack: str) -> Selection | None:
    """Return the selection of the running Pulumi command, or None for a whole update."""
    if targets := option_values(*TARGET_FLAGS, stack=stack):
        return Selection(targets, is_exclusion=False, has_dependents=is_enabled("--target-dependents", stack=stack))
    if excluded := option_values(*EXCLUDE_FLAGS, stack=stack):
        return Selection(excluded, is_exclusion=True, has_dependents=is_enabled("--exclude-dependents", stack=stack))
    return None
