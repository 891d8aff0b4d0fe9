"""Simulated components reject the flags that the real ones reject, with the same text."""

import pytest

from talos_stacks.simulator.machine.flags import extra_flags, flag_error

BAD = [
    (
        "event-ttl",
        "2days",
        'invalid argument "2days" for "--event-ttl" flag: time: unknown unit "days" in duration "2days"',
    ),
    ("event-ttl", "60", 'invalid argument "60" for "--event-ttl" flag: time: missing unit in duration "60"'),
    ("event-ttl", "soon", 'invalid argument "soon" for "--event-ttl" flag: time: invalid duration "soon"'),
    (
        "profiling",
        "no",
        'invalid argument "no" for "--profiling" flag: strconv.ParseBool: parsing "no": invalid syntax',
    ),
    (
        "secure-port",
        "x",
        'invalid argument "x" for "--secure-port" flag: strconv.ParseInt: parsing "x": invalid syntax',
    ),
    ("nope", "1", "unknown flag: --nope"),
]


@pytest.mark.parametrize(("name", "value", "error"), BAD)
def test_bad_flag_has_the_error_of_kube_apiserver(name, value, error):
    assert flag_error("kube-apiserver", "v1.34.3", (("v", "2"), (name, value))) == error


def test_good_flags_pass():
    extra_args = {"event-ttl": "1h30m", "profiling": False, "goaway-chance": "0.001", "api-audiences": ["a", "b"]}
    assert flag_error("kube-apiserver", "v1.34.3", extra_flags({"extraArgs": extra_args})) == ""


def test_removed_flag_is_unknown_since_its_removal():
    flags = (("pod-infra-container-image", "pause"),)
    assert flag_error("kubelet", "v1.34.3", flags) == ""
    assert flag_error("kubelet", "v1.35.0", flags) == "unknown flag: --pod-infra-container-image"
