"""The flags with which the lab starts a real control plane component."""

from unittest.mock import Mock

from talos_stacks.simulator.machine.kubernetes.arguments import scheduler


def test_only_flags_that_name_a_mounted_file_are_left_out():
    session = Mock(address="192.0.2.1")
    session.settings.component.return_value = {
        "extraArgs": {"client-ca-file": "/var/oidc/ca.crt", "tls-cert-file": "/var/oidc-2/tls.crt", "v": "4"},
        "extraVolumes": [{"hostPath": "/var/files", "mountPath": "/var/oidc"}],
    }
    flags = dict(scheduler(session, str))
    assert "client-ca-file" not in flags
    assert (flags["tls-cert-file"], flags["v"]) == ("/var/oidc-2/tls.crt", "4")
