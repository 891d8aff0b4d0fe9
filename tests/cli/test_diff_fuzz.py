"""Fuzz `diff` with secrets in unusual fields and forms. No part of a secret may be printed."""

from random import Random

import pytest

from tests.cli.fake_nodes import FakeNodes
from tests.cli.support import Run
from tests.machineconfig.queries import document
from tests.search.seeds import cases

pytestmark = pytest.mark.slow

WORD = "correcthorse"
FORMS = ("", " ~ 'x'", " | default('y')", " | string")
"""Template expressions that are applied to the secret."""
PLACES = [
    'machine: {{sysctls: {{a: "{}"}}}}\n',
    document("KubeNodeConfig", 'annotations: {{a: "{}", b: plain}}'),
    'machine: {{env: {{A: "{}", B: plain}}}}\n',
    document("KubeletConfig", 'extraArgs: {{provider-id: "{}", v: "3"}}'),
    document("KubeletConfig", 'config: {{allowedUnsafeSysctls: ["x", "{}"]}}'),
    'machine: {{files: [{{path: /var/x, op: create, permissions: 0o600, content: "{}"}}]}}\n',
    'machine: {{certSANs: ["{}.example"], time: {{servers: ["{}.example"]}}}}\n',
    'machine: {{registries: {{mirrors: {{docker.io: {{endpoints: ["https://m.example/{}"]}}}}}}}}\n',
    'machine: {{registries: {{config: {{a.example: {{auth: {{username: "{}", password: "{}"}}}}}}}}}}\n',
    'machine: {{udev: {{rules: ["X=={}", "Y"]}}}}\n',
    'machine: {{pods: [{{apiVersion: v1, kind: Pod, metadata: {{name: "{}"}},'
    " spec: {{containers: [{{name: a, image: 'a:1'}}]}}}}]}}\n",
    'machine: {{kernel: {{modules: [{{name: a, parameters: ["{}"]}}]}}}}\n',
    'machine: {{network: {{extraHostEntries: [{{ip: 10.0.0.1, aliases: ["{}.example"]}}]}}}}\n',
    "cluster: {{inlineManifests: [{{name: a, contents: "
    '"{{apiVersion: v1, kind: Namespace, metadata: {{name: {}}}}}"}}]}}\n',
    'cluster: {{extraManifests: ["https://a.example/{}", "https://b.example"]}}\n',
    document("KubeAPIServerConfig", 'env: {{X: "{}"}}\nextraArgs: {{etcd-prefix: "{}"}}'),
    'apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: a\nenvironment: ["A={}"]\n',
    'apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: a\nconfigFiles: [{{content: "{}", mountPath: /x}}]\n',
    'apiVersion: v1alpha1\nkind: EnvironmentConfig\nvariables: {{A: "{}"}}\n',
    'apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: r.example\nusername: a\npassword: "{}"\n',
]


@cases(every_submission=3, release=16)
def test_no_part_of_a_secret_is_printed(dice: Random, run: Run, fake_nodes: FakeNodes) -> None:
    forms = dice.sample(FORMS, 2)
    old, new = (
        place.format(*[f'{{{{ secret("pw"){form} }}}}'] * 2)
        for place, form in zip(dice.sample(PLACES, 2), forms, strict=True)
    )
    patch = fake_nodes.checkout / "patches/controlplane/71-own.yaml.j2"

    def compare(*arguments: str) -> None:
        _, out, err = run("diff", *arguments, "--output", dice.choice(["text", "json"]))
        output = (out + err).casefold()
        assert not any(WORD[at : at + 5] in output for at in range(len(WORD) - 4)), (old, new, arguments, out)

    def compare_with_nodes() -> None:
        compare("--node", "lab-controlplane-01")
        compare("--node", "lab-controlplane-01", "--talosconfig", "talosconfig")

    fake_nodes.secrets["pw"] = WORD
    for name, text in {"a": old, "b": new, "c": "machine: {sysctls: {b: plain}}\n"}.items():
        patch.write_text(text)
        if name == "a":
            fake_nodes.apply()
        assert run("render", "--stack", "lab", "--show-secrets", "--out", name)[0] == 0
        compare_with_nodes()
    for left, right in ("ab", "ba", "bc", "ca"):
        compare("--from", left, "--to", right)
    fake_nodes.secrets["pw"] = "quite-another"
    patch.write_text(old)
    compare_with_nodes()
    fake_nodes.secrets.clear()
    patch.unlink()
    compare_with_nodes()
