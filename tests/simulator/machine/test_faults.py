"""Faults are switched on per machine, and invalid ones are rejected with the valid choices."""

import math

import pytest

from talos_stacks.simulator.faults import FaultError, Faults, unsupported_reason


def test_fault_affects_only_its_machine_until_cleared() -> None:
    faults = Faults()
    faults.set("a", "reboot-late", seconds=7)
    assert faults.is_active("a", "reboot-late") and not faults.is_active("b", "reboot-late")
    assert faults.value("a", "reboot-late", "seconds") == 7
    faults.clear("a")
    assert faults.active("a") == {}
    assert faults.value("a", "reboot-late", "seconds") == 0


def test_drop_loses_every_nth_call() -> None:
    faults = Faults()
    faults.set("a", "drop", every=3)
    assert [faults.should_drop("a") for _ in range(7)] == [False, False, True, False, False, True, False]
    assert not faults.should_drop("b")


@pytest.mark.parametrize(
    ("name", "args", "message"),
    [
        ("explode", {}, "unknown fault 'explode'; valid faults: budget-at-zero, clock-skew"),
        ("drop", {"evry": 3}, "drop does not take 'evry'; it takes every and answer"),
        ("refuse", {"seconds": 3}, "refuse does not take 'seconds'; it takes no argument"),
        ("refuse", {"machine": 3, "self": 1}, "refuse does not take 'machine'; it takes no argument; refuse does not"),
        (
            "delay",
            {"seconds": "long"},
            "seconds of delay is 'long'; it must be a number of simulated seconds",
        ),
        ("delay", {"seconds": -1}, "seconds of delay is -1; it must be a number of simulated seconds, 0 or more"),
        ("clock-skew", {"seconds": math.inf}, "seconds of clock-skew is inf; it must be a number of seconds"),
        ("drop", {"every": 0}, "every of drop is 0; it must be a whole number, 1 or more"),
        ("drop", {"every": math.nan}, "every of drop is nan; it must be a whole number, 1 or more"),
        (
            "drop",
            {"every": 1.5, "answer": 2},
            "every of drop is 1.5; it must be a whole number, 1 or more (every nth call is dropped);"
            " answer of drop is 2; it must be 0 (drop the request) or 1 (drop the response)",
        ),
    ],
)
def test_invalid_fault_is_rejected(name: str, args: dict[str, float], message: str) -> None:
    with pytest.raises(FaultError) as error:
        Faults().set("a", name, **args)
    assert message in str(error.value)


def test_clock_skew_accepts_negative_seconds() -> None:
    faults = Faults()
    faults.set("a", "clock-skew", seconds=-5)
    assert faults.value("a", "clock-skew", "seconds") == -5


def test_clearing_unknown_fault_is_rejected() -> None:
    with pytest.raises(FaultError, match="unknown fault 'explode'; valid faults: budget-at-zero"):
        Faults().clear("a", "explode")


def test_watchers_are_notified_of_every_change() -> None:
    faults, changes = Faults(), []
    faults.watch(lambda *switch: changes.append(switch))
    faults.set("a", "refuse")
    faults.clear("a", "refuse")
    faults.clear("a", "refuse")
    assert changes == [("a", "refuse", True), ("a", "refuse", False)]


def test_kubeadm_and_talos_machines_have_different_faults() -> None:
    assert (
        unsupported_reason("etcd-slow", kubeadm=True, pods=True)
        == unsupported_reason("etcd-slow", kubeadm=False, pods=False)
        == ""
    )
    assert unsupported_reason("refuse", kubeadm=True, pods=True) == (
        "refuse does not apply to kubeadm machines; they support etcd-slow, keepalived-off, kube-vip-off and"
        " token-expired"
    )
    assert unsupported_reason("token-expired", kubeadm=False, pods=True) == (
        "token-expired does not apply to Talos machines; they support all faults"
        " except keepalived-off, kube-vip-off and token-expired"
    )


def test_budget_fault_requires_real_kubernetes() -> None:
    assert unsupported_reason("budget-at-zero", kubeadm=False, pods=True) == ""
    assert "start the lab with LAB_KUBERNETES=real" in unsupported_reason("budget-at-zero", kubeadm=False, pods=False)
