"""A transform is tried with each guarded resource that the update adds, and may return unknown values."""

from unittest.mock import Mock

import pulumi
import pytest
from talos_stacks.components.transforms.guard import Declaration
from talos_stacks.components.transforms.samples import cluster_samples, foundation_samples

from talos_stacks.core import tokens
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster

UNKNOWN = Mock(pulumi.Output)
PROTECTED = {
    tokens.SCALEWAY_BUCKET,
    tokens.SCALEWAY_SECRET,
    tokens.SCALEWAY_REGISTRY,
    tokens.SCALEWAY_PRIVATE_NETWORK,
    tokens.SCALEWAY_DATABASE,
}


@pytest.mark.parametrize("count", [0, 1])
def test_rotated_secrets_have_a_sample_from_the_first_rotation_on(count):
    topology = load(small_cluster("bare-metal") | {"secrets": {"generate": True, "rotations": {"token": count}}})
    types = {sample.type for sample in cluster_samples(topology, [])}
    assert (tokens.ROTATED_SECRETS in types, tokens.ROTATION in types) == (bool(count), bool(count))


@pytest.mark.parametrize(
    ("part", "types"),
    [(Mock(id=None), {tokens.GUARD, *PROTECTED}), (Mock(id="fr-par/1"), {tokens.GUARD}), (None, set())],
    ids=["created", "existing", "absent"],
)
def test_foundation_has_samples_only_of_the_parts_that_it_creates(part, types):
    named = {"name": part} if part else {}
    settings = Mock(buckets=named, secrets=named, registry=part, network=part, database=part)
    assert {sample.type for sample in foundation_samples(settings, [])} == types


@pytest.mark.parametrize(
    ("tags", "is_rejected"), [(["billing"], True), (None, True), (UNKNOWN, False), (["billing", UNKNOWN], False)]
)
def test_transform_is_rejected_only_if_a_tag_is_known_to_be_missing(tags, is_rejected):
    args = pulumi.ResourceTransformArgs(True, tokens.PROXMOX_VM, "w1", {"tags": ["talos"]}, pulumi.ResourceOptions())
    result = pulumi.ResourceTransformResult({"tags": tags}, args.opts)
    violations = list(Declaration.of(args, is_sample=False).violations(result))
    assert violations == [("removes", "the tag talos")] * is_rejected
