"""The public names of ``talos_stacks.machinery``."""

from talos_stacks.machinery.clients import kubeconfig, kubeconfig_of, talosconfig
from talos_stacks.machinery.configuration import Configuration, parse_configuration
from talos_stacks.machinery.contract import Contract, contract_of
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.generate import GenerateArgs, check_cluster_endpoint, generate_configuration, read_patches
from talos_stacks.machinery.pki import client_certificate, generate_secrets
from talos_stacks.machinery.secrets import Bundle, KeyPair, read_secrets_yaml
from talos_stacks.machinery.validation import validate
