"""Report stack keys and patch values that do not reach a node's machine config, and name the responsible patch."""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise, takewhile

from talos_stacks.findings import Finding, Location, Path, join_names
from talos_stacks.machineconfig.built_in import built_in_patches, patch_id
from talos_stacks.machineconfig.checks.expected_settings import SETTINGS, UNAPPLIED_CHECKS, Form, Setting
from talos_stacks.machineconfig.checks.waivers import MANAGED_FIELD, is_waived, without_indexes
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machineconfig.layers import is_imported_patch
from talos_stacks.machineconfig.model import project_path
from talos_stacks.machineconfig.paths import MAIN, format_config_path
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machineconfig.provenance.trace import ValueEvent, ValueEvents
from talos_stacks.machineconfig.sources import Sources


@dataclass(frozen=True)
class _Cause:
    """The file that keeps a setting out of the config."""

    file: str
    problem: str
    fix: str


def check_stack_keys(
    finals: Iterable[FinalConfig], patch_errors: Sequence[Finding], config_errors: Sequence[Finding], sources: Sources
) -> tuple[list[Finding], Mapping[Finding, Finding]]:
    """Verify the stack keys against the final configs.

    Args:
        finals: The configs to verify.
        patch_errors: The errors in the patches, including waived ones. They are not repeated.
        config_errors: The errors that other checks found in the configs, including waived ones. They are not repeated.
        sources: The patch files, to tell a disabled built-in patch from an overridden one.

    Returns:
        The new findings, and replacements for those ``config_errors`` that a built-in patch would have prevented.
    """
    by_node: dict[str, list[Finding]] = {}
    for error in (*patch_errors, *config_errors):
        for name in error.location.nodes:
            by_node.setdefault(name, []).append(error)
    findings: list[Finding] = []
    replacements: dict[Finding, Finding] = {}
    for final in finals:
        if not final.lenient:  # values that could not be decoded are missing for that reason
            check = _NodeCheck(final, by_node.get(final.node.name, []), sources)
            findings += check.findings()
            replacements |= check.replacements
    return findings, replacements


def check_removed_values(final: FinalConfig) -> Iterator[Finding]:
    """Warn when an imported patch deletes a value of an earlier patch, or replaces the list that has it."""
    own = [patch.source for patch in final.patches if not patch.is_built_in and patch.source not in built_in_patches()]
    imported = {source for source in own if is_imported_patch(final.topology, source)}
    if imported.isdisjoint(own[1:]):
        return
    findings: dict[tuple[str, str, Path], Finding] = {}
    for title, path, setting, removal in _lost_values(final):
        if setting.origin.file not in own or removal.origin.file not in imported:
            continue
        # An import overrides its own values on purpose, and may store one secret under two names.
        if setting.origin.file in imported and (not removal.deleted or has_placeholder(str(setting.value))):
            continue
        field = tuple(takewhile(lambda key: isinstance(key, str), path))
        file = project_path(setting.origin.file)
        verb = "deletes" if removal.deleted else "replaces"
        message = f"this value does not reach {format_config_path(title, field)}: {removal.origin} {verb} it"
        folder = project_path(removal.origin.file.rpartition("/")[0])
        hint = f"set it in a patch in {folder}/ with a number from 80, or waive this check"
        location = Location(file, setting.origin.line, field, title, (final.node.name,))
        findings.setdefault((file, title, field), Finding(location, message, hint, value=file))
    yield from findings.values()


def _lost_values(final: FinalConfig) -> Iterator[tuple[str, Path, ValueEvent, ValueEvent]]:
    """Yield each deleted value and each replaced list entry that the config lacks, with the step that removed it."""
    histories: list[tuple[str, Path, ValueEvents]] = list(final.origins.removed)
    kept: dict[tuple[str, Path], list[object]] = {}
    for title, path, _, steps in final.origins.all():
        kept.setdefault((title, without_indexes(path)), []).append(steps[-1].value)
        if len(steps) > 1:
            histories.append((title, path, steps))
    for title, path, steps in histories:
        keys = without_indexes(path)
        for setting, removal in pairwise(steps):
            is_removed = not setting.deleted and (removal.deleted or keys != path)
            if is_removed and setting.value not in kept.get((title, keys), ()):
                yield title, path, setting, removal


class _NodeCheck:
    """The verification of one node. It regenerates configs only to explain a missing setting."""

    def __init__(self, final: FinalConfig, errors: Sequence[Finding], sources: Sources) -> None:
        self._final, self._errors, self._sources = final, errors, sources
        self._partial_configs: dict[int, FinalConfig | Finding] = {}
        self.replacements: dict[Finding, Finding] = {}

    def findings(self) -> list[Finding]:
        """Return one finding for each check and cause, and fill ``replacements``."""
        facts = self._final.facts
        for setting in SETTINGS[MANAGED_FIELD](facts) if self._errors else ():
            if setting.patch:
                self._explain_errors(setting)
        missing: dict[tuple[str, _Cause], list[Setting]] = {}
        for check, settings in UNAPPLIED_CHECKS.items():
            for setting in settings(facts):
                if not setting.is_in(self._final.configuration) and (cause := self._unreported_cause(setting)):
                    missing.setdefault((check, cause), []).append(setting)
        return [self._finding(check, cause, settings) for (check, cause), settings in missing.items()]

    def _finding(self, check: str, cause: _Cause, settings: list[Setting]) -> Finding:
        keys = list(dict.fromkeys(setting.key for setting in settings))
        title, path = self._locate(settings[0].forms[0])
        subject = f"stack key {keys[0]} does" if len(keys) == 1 else f"stack keys {join_names(keys)} do"
        message = f"{subject} not reach {format_config_path(title, path)}: {cause.problem}"
        location = Location(cause.file, None, path, title, (self._final.node.name,))
        return Finding(location, message, f"{cause.fix}, or waive this check", check=check)

    def _unreported_cause(self, setting: Setting) -> _Cause | None:
        """Return why a setting is missing, or None if that is accepted or another check reports it."""
        if self._explain_errors(setting):
            return None
        topology = self._final.topology
        related = list(self._related_errors(setting))
        if not all(is_waived(topology, error) for error in related):
            return None
        cause = self._cause(setting)
        if setting.is_implied and is_imported_patch(topology, cause.file):
            return None
        # A waiver for the same file and path already accepts this. An error in the file has to be fixed first.
        is_reported = any(
            error.location.file == cause.file and (error in related or not is_waived(topology, error))
            for error in self._errors
        )
        return None if is_reported else cause

    def _explain_errors(self, setting: Setting) -> bool:
        """Point errors about a setting to its replaced built-in patch. Return whether there were any."""
        errors = [error for error in self._related_errors(setting) if self._has_no_culprit(error, setting)]
        cause = self._replacement(setting.patch) if errors else None
        if cause is None:
            return False
        for error in errors:
            message = f"{error.message} (stack key {setting.key}): {cause.problem}"
            location = replace(error.location, file=cause.file, line=None)
            self.replacements.setdefault(error, replace(error, location=location, message=message, hint=cause.fix))
        return True

    @staticmethod
    def _has_no_culprit(error: Finding, setting: Setting) -> bool:
        """Return whether an error is located in no file, or in a patch that only set a neighboring value."""
        source = error.location.file.removeprefix(project_path(""))
        if error.check == MANAGED_FIELD and not error.value and patch_id(source) == patch_id(setting.patch):
            return True  # The file has the built-in patch's name, and leaves the field unset.
        return not source or (source in built_in_patches() and source != setting.patch)

    def _related_errors(self, setting: Setting) -> Iterator[Finding]:
        paths = [self._locate(form) for form in setting.forms] if self._errors else []
        return (error for error in self._errors if any(_overlaps(error.location, *path) for path in paths))

    def _locate(self, form: Form) -> tuple[str, Path]:
        return self._final.locate(form.path) if form.document == MAIN else (form.document, form.path)

    def _cause(self, setting: Setting) -> _Cause:
        patches = self._final.patches
        ids = [patch_id(patch.source) for patch in patches]
        count = ids.index(patch_id(setting.patch)) + 1 if patch_id(setting.patch) in ids else 0
        if count and self._has_setting_after(count, setting):
            counts = range(count + 1, len(patches))
            index = count + bisect_left(counts, True, key=lambda number: not self._has_setting_after(number, setting))
            return _Cause(patches[index].file, "this patch changes or deletes it", "remove that from the patch")
        fallback = _Cause(project_path(setting.patch), "this patch does not set it", "restore the patch")
        return self._replacement(setting.patch) or fallback

    def _has_setting_after(self, count: int, setting: Setting) -> bool:
        """Return whether the config has a setting after the first ``count`` patches."""
        final = self._final
        if count not in self._partial_configs:
            self._partial_configs[count] = build_shared_config(final.topology, final.node, final.patches[:count])
        partial = self._partial_configs[count]
        return isinstance(partial, FinalConfig) and setting.is_in(partial.configuration)

    def _replacement(self, built_in: str) -> _Cause | None:
        """Return how the project disables, lacks or overrides a built-in patch, or None if the patch is intact."""
        sources, name = self._sources, patch_id(built_in)
        folder = built_in.rpartition("/")[0]
        if marker := sources.disabled_in(folder).get(name):
            fix = "remove .disabled from its name" if sources.is_renamed_patch(marker) else "delete this file"
            return _Cause(project_path(marker), f"this file disables the built-in patch {built_in}", fix)
        path, source = next((file for file in sources.files(folder) if patch_id(file[1]) == name), (None, built_in))
        original = built_in_patches().get(built_in)
        if path is None:
            fix = "run `talos-stacks update`" if original else "restore the file"
            return _Cause(
                project_path(source), "this patch is missing from the project's copies of the built-in patches", fix
            )
        if original is None or path == original or sources.text(path) == sources.text(original):
            return None
        fix = "add the setting to it, or run `talos-stacks update`"
        if sources.inherits:
            own_name = f"70-{path.name.partition('-')[2]}"
            fix = f"rename the file to {own_name}, so that both apply; if it is an edited copy, add the setting to it"
        return _Cause(project_path(source), "this file replaces the built-in patch of the same name", fix)


def _overlaps(location: Location, title: str, path: Path) -> bool:
    """Return whether a finding is at, above or below a path. ``title`` can also be a document kind."""
    if title not in (location.document, location.document.partition("/")[0]) or (title == MAIN and not location.path):
        return False
    return all(ours == theirs for ours, theirs in zip(location.path, path, strict=False))
