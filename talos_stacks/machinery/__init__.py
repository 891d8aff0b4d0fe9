"""Python port of Talos's pkg/machinery: generate, patch, parse and validate machine configs, and generate secrets.

- ``generate`` builds the base documents for a version contract and applies ``patches`` to them.
- ``configuration`` parses a config the way a given Talos release does, and ``validation`` runs the ``checks`` on it.
- ``structure`` holds each release's config schema. ``yaml`` and ``cel`` reproduce the Go libraries that Talos uses.
- ``pki``, ``secrets`` and ``importing`` create, serialize and import cluster secrets.

tests/oracle compares the results with the Go library. The error messages are our own.
"""

# The provider and the commands that only need `releases` start without cryptography.
lazy from talos_stacks.machinery.clients import kubeconfig, kubeconfig_of, talosconfig
lazy from talos_stacks.machinery.configuration import Configuration, parse_configuration
lazy from talos_stacks.machinery.contract import Contract, contract_of
lazy from talos_stacks.machinery.errors import ConfigError
lazy from talos_stacks.machinery.generate import (
    GenerateArgs,
    check_cluster_endpoint,
    generate_configuration,
    read_patches,
)
lazy from talos_stacks.machinery.pki import client_certificate, generate_secrets
lazy from talos_stacks.machinery.secrets import Bundle, KeyPair, read_secrets_yaml
lazy from talos_stacks.machinery.validation import validate
