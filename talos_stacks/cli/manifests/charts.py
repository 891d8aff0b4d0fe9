"""The charts of one stack: which of them are to be rendered, and what comes of it."""

import time
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.cli.manifests import checks
from talos_stacks.cli.manifests.helm import ZONES, Helm, HelmError, digest_of
from talos_stacks.cli.manifests.normalize import kept
from talos_stacks.cli.manifests.objects import Document, documents
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.terminal import tell
from talos_stacks.findings import Finding
from talos_stacks.machineconfig.charts import file_of, is_rendered, stale, with_head
from talos_stacks.machinery import ConfigError
from talos_stacks.topology import Topology


@dataclass(frozen=True, eq=False)
class Charts:
    """The charts of one stack, and what was found wrong with them."""

    file: StackFile
    topology: Topology
    found: list[Finding] = field(default_factory=list)

    def path_of(self, name: str) -> Path:
        """Return where a chart is kept."""
        return self.file.patches / file_of(self.topology, name)

    def outdated(self) -> list[str]:
        """Return the charts whose files do not follow from the stack file."""
        return [name for name in self.topology.manifests.charts if any(stale(self.topology, name, self._text(name)))]

    def leftovers(self) -> Iterator[Path]:
        """Yield renderings of charts that the stack file no longer has."""
        known = {self.path_of(name) for name in self.topology.manifests.charts}
        for path in sorted((self.file.patches / file_of(self.topology, "")).parent.glob("*.yaml")):
            if path not in known and is_rendered(path.read_text(encoding="utf-8")):
                yield path

    def findings(self) -> Iterable[str]:
        """Yield a line for each, with its place in the stack file."""
        return dict.fromkeys(str(self.file.located(each)) for each in self.found)

    def rendered(self, helm: Helm, names: list[str]) -> dict[Path, str]:
        """Fetch and render charts; return the texts to keep, as far as nothing is wrong."""
        archives = {name: archive for name in names if (archive := self._archive(helm, name))}
        first = self._all(helm, archives, ZONES[0])
        time.sleep(1 - time.time() % 1 if first else 0)  # what has the time in it differs in the next second
        second = self._all(helm, archives, ZONES[1])
        texts = {}
        for name in first.keys() & second.keys():
            self.found.extend((*checks.unstable(name, first[name], second[name]), *checks.floating(name, first[name])))
            chart = self.topology.manifests.charts[name]
            text = kept(chart, first[name])
            self.found.extend(checks.lost(name, chart, text))
            texts[self.path_of(name)] = with_head(self.topology, name, text)
        return texts

    def _text(self, name: str) -> str | None:
        path = self.path_of(name)
        return path.read_text(encoding="utf-8") if path.is_file() else None

    def _archive(self, helm: Helm, name: str) -> Path | None:
        """Fetch a chart; one that is not what the stack file says is not rendered."""
        chart = self.topology.manifests.charts[name]
        try:
            archive = helm.pull(name, chart)
        except HelmError as error:
            cure = "correct its repository, name and version, or try again where that answers"
            self.found.append(checks.at(name, f"cannot be fetched: {error}", cure))
            return None
        digest = digest_of(archive)
        if chart.digest == digest:
            return archive
        cure = f"write {digest} if that is the chart that you mean"
        message = f"{chart.digest} is not the digest of {archive.name}" if chart.digest else "is missing"
        self.found.append(checks.at(name, message, cure, "digest"))
        return None

    def _all(self, helm: Helm, archives: Mapping[str, Path], zone: str) -> dict[str, list[Document]]:
        found = {}
        for name, archive in archives.items():
            try:
                rendering = documents(helm.render(archive, name, self.topology, zone))
            except HelmError as error:
                self.found.append(checks.at(name, f"cannot be rendered: {error}", "correct its values", "values"))
            except ConfigError as error:
                self.found.append(checks.at(name, f"renders what is no YAML: {error}", "correct its values", "values"))
            else:
                hooks = [each for each in rendering if each.hook]
                if hooks and zone == ZONES[0]:
                    tell(f"{name}: left out, as only helm runs hooks: {', '.join(each.name for each in hooks)}")
                found[name] = [each for each in rendering if not each.hook]
        return found
