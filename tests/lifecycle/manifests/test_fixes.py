"""The fix for a rejected object never deletes one that can hold data."""

import pytest

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.kubernetes.client import Cause
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.lifecycle.manifests.apply import CORRECT, describe_fix

EPHEMERAL = {"spec": {"template": {"spec": {"volumes": [{"name": "cache", "ephemeral": {}}]}}}}


def rejection(message):
    return KubernetesError("cp1", 422, "is invalid", "Invalid", (Cause("FieldValueInvalid", "spec", message),))


@pytest.mark.parametrize(
    ("group", "kind", "live", "data"),
    [
        ("apiextensions.k8s.io", "CustomResourceDefinition", {}, "every object of its kind"),
        ("", "Namespace", {}, "everything in it"),
        ("", "PersistentVolume", {}, "the volume's data"),
        ("", "PersistentVolumeClaim", {}, "the volume's data"),
        ("postgresql.cnpg.io", "Cluster", {}, "the data that it manages"),
        ("serving.knative.dev", "Service", {}, "the data that it manages"),
        ("apps", "Deployment", EPHEMERAL, "the data that it manages"),
    ],
)
def test_object_with_data_is_not_deleted(group, kind, live, data):
    fix = describe_fix(Reference(kind, "", "own", group), rejection("field is immutable"), {}, live)
    assert "kubectl" not in fix and f"do not delete the object, as that can delete {data}" in fix


@pytest.mark.parametrize(("message", "live"), [("must be positive", {}), ("field is immutable", None)])
def test_deletion_is_not_advised_if_it_would_not_help(message, live):
    assert describe_fix(Reference("Deployment", "web", "own", "apps"), rejection(message), {}, live) == CORRECT


def test_command_names_the_group_and_the_namespace():
    fix = describe_fix(Reference("Deployment", "web", "own", "apps"), rejection("field is immutable"), {}, {})
    assert "`kubectl -n web delete deployment.apps own`" in fix and "lose their emptyDir volumes" in fix
