"""The versions that tests use. They follow those that `talos-stacks new` writes, so no test repeats the default."""

from dataclasses import replace

from talos_stacks.machinery.releases.compatibility import DEFAULT_KUBERNETES, DEFAULT_TALOS, DEFAULT_VERSIONS

DEFAULT = DEFAULT_VERSIONS
"""The ``versions`` of a new cluster. Copy it before you change it: ``{**DEFAULT, "talos": NEXT_TALOS_PATCH}``."""
TALOS, KUBERNETES, CONTRACT = DEFAULT["talos"], DEFAULT["kubernetes"], DEFAULT["contract"]
NEXT_TALOS_PATCH = str(replace(DEFAULT_TALOS, patch=DEFAULT_TALOS.patch + 1))
"""A Talos release to upgrade a new cluster to."""
NEXT_KUBERNETES_PATCH = str(replace(DEFAULT_KUBERNETES, patch=DEFAULT_KUBERNETES.patch + 1))
PREVIOUS_KUBERNETES = str(replace(DEFAULT_KUBERNETES, minor=DEFAULT_KUBERNETES.minor - 1, patch=5))
"""A Kubernetes release from which one update reaches the default."""
PREVIOUS_TALOS = str(replace(DEFAULT_TALOS, minor=DEFAULT_TALOS.minor - 1, patch=9))
"""A release of the Talos minor version before the default."""
PREVIOUS_CONTRACT = str(replace(DEFAULT_TALOS.contract, minor=DEFAULT_TALOS.minor - 1))

CONTRACT_1_15 = {"talos": "v1.15.0", "kubernetes": "v1.36.8", "contract": "v1.15"}
"""For tests of etcd's documents, or of Talos 1.15."""
CONTRACT_1_14 = {"talos": "v1.14.9", "kubernetes": "v1.36.8", "contract": "v1.14"}
"""For tests of ``cluster.etcd`` beside the other documents, or of Talos 1.14."""
CONTRACT_1_13 = {"talos": "v1.13.9", "kubernetes": "v1.36.2", "contract": "v1.13"}
"""For tests of the v1alpha1 fields, or of Talos 1.13. It is the release of the recordings in tests/contract."""
CONTRACT_1_12 = {"talos": "v1.12.4", "kubernetes": "v1.35.0", "contract": "v1.12"}
"""For tests of minor upgrades, or of the older upgrade API, whose one call both installs and reboots."""

OLDER_INSTALLED_KUBERNETES, INSTALLED_KUBERNETES = "v1.33.4", "v1.34.3"
"""The releases that .ci/install provides, for tests with ``LAB_KUBERNETES=real``. Go would have to build any other."""


def kubernetes_release(minors_back: int, patch: int) -> str:
    """Return a release of the default Kubernetes minor version, or of an earlier one."""
    return str(replace(DEFAULT_KUBERNETES, minor=DEFAULT_KUBERNETES.minor - minors_back, patch=patch))
