"""The budgets and rolling updates of the cluster in memory behave as those of Kubernetes."""


def test_budget_protects_the_ready_pod_once_another_is_lost(memory):
    workloads = memory.populate(1, 2).workloads
    web = workloads.add("web")
    budget = workloads.budgets.add(web, maxUnavailable=1)
    first, second = workloads.pods_of(web)
    assert not workloads.budgets.is_protected(first)

    workloads.crashes = lambda pod, _: pod is second
    workloads.reconcile()

    assert budget["status"]["disruptionsAllowed"] == 0
    assert [workloads.budgets.is_protected(pod) for pod in (first, second)] == [True, False]


def test_rolling_update_replaces_one_pod_at_a_time(memory):
    workloads = memory.populate(1, 3).workloads
    web = workloads.add("web", replicas=3)
    workloads.slow_starts["web"] = 2
    workloads.roll(web)
    seen = []
    for _ in range(4):
        workloads.reconcile()
        seen.append((web["status"]["updatedReplicas"], web["status"]["readyReplicas"]))
        memory.clock.advance(2)

    assert seen == [(1, 2), (2, 2), (3, 2), (3, 3)]
