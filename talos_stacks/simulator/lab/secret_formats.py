"""Choose lab values for the secrets whose fields take only a certain format.

An update checks the patches again with the values of their secrets. The lab tries its guesses against the same checks.
"""

import secrets
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from talos_stacks.machineconfig import Patch, Plan
from talos_stacks.machineconfig.checks import check_secret_values
from talos_stacks.machineconfig.documents import parse
from talos_stacks.machineconfig.final_config import with_samples
from talos_stacks.machineconfig.kubernetes_secrets import encoded_values
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machineconfig.placeholder import has_placeholder, resolve_patch_secrets, secrets_in
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machineconfig.redaction import is_manifest_entry
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load as load_yaml
from talos_stacks.simulator.lab.secret_guesses import SecretField, likely_values, other_values, random_key
from talos_stacks.topology import TopologyError, load


def formatted_secrets(cluster: Any, patches: Path, *, stack: str = "") -> dict[str, str]:
    """Return a value for each such secret, by name. An invalid stack has none, and its update reports the errors."""
    try:
        plan, _ = unchecked_plan(load(cluster, stack=stack), patches)
        return _secret_data(plan) | _Search(plan).run()
    except (TopologyError, ConfigError):
        return {}


def _secret_data(plan: Plan) -> dict[str, str]:
    """Return values for the secrets in the ``data`` of Kubernetes Secrets, which the API server decodes as base64."""
    patches = {*plan.secret_manifests, *(patch for own in plan.patches.values() for patch in own if patch.is_secret)}
    entries = (entry for patch in patches for document in parse(patch.text) for entry in document.entries)
    manifests = (entry.text for entry in entries if is_manifest_entry(entry))
    values = (value for manifest in manifests for value in encoded_values(manifest))
    return {name: random_key() for value in values for name in secrets_in(value)}


class _Search:
    """Fills in one secret after the other. The checks ignore those that are still placeholders."""

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._patches = _distinct_nodes(plan)
        self._fields = [field for node, patches in self._patches.items() for field in _fields_of(node, patches)]
        names = sorted({name for patches in self._patches.values() for patch in patches for name in patch.secrets})
        self._texts = {name: f"lab-{secrets.token_hex(16)}" for name in names}

    def run(self) -> dict[str, str]:
        values: dict[str, str] = {}
        for name in self._texts:
            values = next(self._guesses(name)) | values
        if values and not self._passes(values) and self._passes({}):
            values |= self._fit_each()
        return {name: value for name, value in values.items() if value != self._texts.get(name)}

    def _fit_each(self) -> dict[str, str]:
        fitted: dict[str, str] = {}
        for name in self._texts:
            if name not in fitted:
                attempts = (guess | fitted for guess in self._guesses(name))
                fitted = next(filter(self._passes, attempts), fitted)
        return fitted

    def _guesses(self, name: str) -> Iterator[dict[str, str]]:
        """Yield values for a secret and for those that share a field with it, the most likely first."""
        topology = self._plan.topology
        index = list(self._texts).index(name)
        fields = [field for field in self._fields if name in secrets_in(field.written)]
        for field in fields:
            yield from filter(None, map(field.split, likely_values(topology, field, index)))
        yield {name: self._texts[name]}
        for value in other_values(topology, fields, index):
            yield next(filter(None, (field.split(value) for field in fields)), {name: value})

    def _passes(self, values: Mapping[str, str]) -> bool:
        filled = {node: [resolve_patch_secrets(patch, values) for patch in own] for node, own in self._patches.items()}
        return not any(check_secret_values(self._plan.topology, {node: own}, "") for node, own in filled.items())


def _distinct_nodes(plan: Plan) -> dict[str, tuple[Patch, ...]]:
    """Return the patches of one node for each machine type and set of patches with secrets."""
    first: dict[object, str] = {}
    for node, patches in plan.patches.items():
        if uses := tuple((patch.source, patch.secrets) for patch in patches if patch.is_secret):
            first.setdefault((plan.topology.node(node).machine_type, uses), node)
    return {node: plan.patches[node] for node in first.values()}


def _fields_of(node: str, patches: Sequence[Patch]) -> Iterator[SecretField]:
    for patch, sampled in zip(patches, with_samples(patches), strict=True):
        if not has_placeholder(patch.text):
            continue
        for document, sampled_document in zip(load_yaml(patch.text), load_yaml(sampled.text), strict=True):
            values = {path: _text_of(value) for path, value in leaves(document)}
            samples = {path: _text_of(value) for path, value in leaves(sampled_document)}
            for path, written in values.items():
                if has_placeholder(written):
                    keys = [values.get(("kind",), ""), *(key for key in path if isinstance(key, str))]
                    sample = samples.get(path, written)
                    yield SecretField(
                        node=node,
                        path=".".join(keys),
                        written=written,
                        sample="" if has_placeholder(sample) else sample,
                        neighbors=tuple(values.values()),
                    )


def _text_of(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
