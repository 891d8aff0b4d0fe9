"""Assign each test to ``make test`` or ``make test-integration``.

``make test`` builds only pulumi, etcd and etcdutl, and should take five minutes on two cores. A test belongs to it
unless an entry of INTEGRATION is the start of its id; FAST has the exceptions. Keep a file whose tests share a cluster
in one suite. Tests with the marker ``exhaustive`` run only in ``make test-exhaustive``, and must not depend on unmarked
tests. All three targets write the duration of each test to ``out/``.
"""

INTEGRATION = (
    # These need other programs: Git, Pulumi, Kubernetes, helm, Talos's library, talhelper, linters, a browser.
    "tests/cli/test_etcd_key.py",
    "tests/cli/test_login.py",
    "tests/cli/test_manifests.py",
    "tests/cli/test_organizations.py",
    "tests/cli/test_update.py",
    "tests/topology/test_misplaced_keys.py::test_every_shift_that_changes_the_meaning_is_reported_at_its_line",
    "tests/docs/test_site.py",
    "tests/project/test_project.py::test_file_history",
    "tests/migration/kubeadm/test_real_kubeadm.py",
    "tests/migration/kubeadm/test_real_steps.py",
    "tests/migration/talos/test_encrypted_values.py",
    "tests/simulator/machine/test_kubectl.py",
    "tests/simulator/machine/test_kubernetes.py",
    "tests/simulator/machine/test_talosctl.py",
    "tests/machineconfig/test_other_links.py::test_talos_library_accepts",
    "tests/oracle/",
    "tests/cli/html_report/test_page.py::test_browser",
    "tests/pipelines/test_files.py::test_actionlint",
    "tests/pipelines/test_gitlab.py",
    "tests/pipelines/test_renovate.py::test_renovates_validator",
    "tests/tools/release/test_release.py::test_release_has",
    "tests/tools/release/test_release.py::test_wheel_installs",
    "tests/pipelines/test_take.py",
    "tests/tools/bench/",
    "tests/simulator/fake_providers/test_process.py",
    # Whole stacks and labs.
    "tests/simulator/simulation/test_project.py",
    "tests/compatibility/test_released_projects.py",
    "tests/careless/test_matrix.py",
    "tests/chaos/",
    "tests/contract/test_simulator.py",
    "tests/simulator/simulation/test_lab.py",
    "tests/simulator/simulation/test_base_revision.py",
    "tests/pulumi_cli/test_language_host.py",
    "tests/e2e/",
    # Each of these tests runs several updates.
    "tests/components/platforms/test_disk_identity.py",
    "tests/components/platforms/test_failed_updates.py",
    "tests/components/platforms/test_held_machines.py",
    "tests/components/platforms/test_machines.py",
    "tests/components/platforms/test_openstack.py",
    "tests/components/platforms/test_openstack_quota.py",
    "tests/components/platforms/test_proxmox_changes.py",
    "tests/components/platforms/test_proxmox_migrations.py",
    "tests/components/platforms/test_proxmox_outage.py",
    "tests/components/platforms/test_replacements.py",
    "tests/components/platforms/test_shared_site.py",
    "tests/components/platforms/test_successors.py",
    "tests/components/rollout/test_address_moves.py",
    "tests/components/rollout/test_faults.py",
    "tests/components/rollout/test_firewall_access.py",
    "tests/components/rollout/test_lease_gate.py",
    "tests/components/rollout/test_migration_order.py",
    "tests/components/rollout/test_network_gate.py",
    "tests/components/test_library.py",
    "tests/components/test_reboots.py",
    "tests/components/test_scaleway_changes.py",
    "tests/components/test_scaleway_zones.py",
    "tests/contract/providers/test_fakes.py",
    "tests/pulumi_cli/test_entrypoint.py",
    "tests/pulumi_cli/test_recover.py",
    # These wait for simulated machines to install and boot.
    "tests/cli/discover/test_scan.py",
    "tests/components/rollout/test_inspection_gates.py",
    "tests/lifecycle/node_removal/test_volumes.py",
    "tests/lifecycle/servers/test_run.py",
    "tests/simulator/machine/test_apply.py",
    "tests/simulator/machine/test_calls.py",
    "tests/simulator/machine/test_life.py",
    "tests/simulator/machine/test_upgrade.py",
    # These wait for a real etcd to elect leaders and change members.
    "tests/clients/talos/test_proxying.py",
    "tests/cli/test_identity.py",
    "tests/cli/test_reboot.py",
    "tests/cli/test_reset_wipe.py",
    "tests/cli/test_wipe_identity.py",
    "tests/cli/test_etcd.py",
    "tests/cli/test_etcd_repairs.py",
    "tests/cli/test_status.py",
    "tests/simulator/machine/test_drain.py",
    "tests/simulator/machine/test_etcd.py",
    "tests/simulator/machine/test_cluster.py",
    "tests/simulator/machine/test_leases.py",
    "tests/simulator/machine/test_service_accounts.py",
    "tests/health/test_cluster.py",
    "tests/health/test_conditions.py",
    "tests/health/test_etcd.py",
    "tests/health/test_full_etcd.py",
    "tests/health/test_running_configuration.py",
    "tests/lifecycle/node/test_health_checks.py",
    "tests/lifecycle/node/test_outage.py",
    "tests/lifecycle/rollout/test_usable_cluster.py",
    "tests/lifecycle/node/test_staged_config.py",
    "tests/lifecycle/node/test_uncordon.py",
    "tests/migration/talos/test_layout.py",
    "tests/migration/talos/test_operation.py",
    "tests/lifecycle/talos_upgrade/test_image_pulls.py",
    "tests/lifecycle/kubeadm_removal/test_run.py",
    "tests/lifecycle/node_removal/test_run.py",
    "tests/lifecycle/talos_upgrade/test_interrupted.py",
    "tests/lifecycle/kubernetes_upgrade/test_run.py",
    "tests/lifecycle/rotation/test_rotation.py",
    "tests/lifecycle/talos_upgrade/test_failures.py",
    "tests/lifecycle/talos_upgrade/test_two_control_planes.py",
    "tests/lifecycle/talos_upgrade/test_run.py",
    # Many generated cases.
    "tests/cli/raise_contract/test_command.py",
    "tests/machineconfig/provenance/test_origins.py",
    "tests/machineconfig/test_recipes.py",
    "tests/machineconfig/test_yaml_values.py::test_any_quoted",
    "tests/cli/test_diff_fuzz.py",
    "tests/cli/test_diff_secrets.py",
    "tests/migration/talos/test_projects.py",
    "tests/migration/talos/test_raise.py",
    "tests/migration/talos/test_round_trip.py",
    "tests/migration/talos/test_talos_provider.py",
    "tests/components/test_every_key.py",
    "tests/fuzz/",
    "tests/health/test_quorum.py::test_check_matches_model",
    "tests/machineconfig/templates/test_sandbox.py::test_random",
    "tests/machineconfig/test_fuzz.py",
    "tests/machineconfig/test_mutations.py",
    "tests/topology/test_junk.py",
)
FAST = ("tests/e2e/test_bring_up.py",)

REAL_KUBERNETES = (
    "tests/simulator/machine/test_kubernetes.py",
    "tests/e2e/test_real_kubernetes.py",
    "tests/e2e/test_platform_parity.py",
    "tests/e2e/test_dead_node.py",
    "tests/e2e/test_secrets_encryption.py",
    "tests/e2e/test_ipv6.py",
    "tests/e2e/test_single_sign_on.py",
    "tests/lifecycle/snapshots/test_revision.py",
    "tests/lifecycle/rollout/test_usable_cluster.py",
)
"""The files that start real API servers on Talos. They share one xdist worker."""
KUBEADM = (
    "tests/simulator/simulation/test_kubeadm.py",
    "tests/e2e/test_kubeadm_migration.py",
    "tests/e2e/test_kubeadm_migration_faults.py",
    "tests/e2e/test_kubespray_migration.py",
)
"""The files that start a kubeadm cluster. They share that worker in CI, and another in the exhaustive tests."""
LONGEST = (
    "tests/careless/test_matrix.py",
    "tests/chaos/test_chaos.py",
    "tests/e2e/test_killed_first_update.py",
    "tests/e2e/test_real_machine_suite.py",
    "tests/lifecycle/test_chaos.py",
    "tests/simulator/simulation/test_lab.py",
)
"""The other files that take the longest. They start next."""


def suite_of(test_id):
    """Return ``fast`` or ``integration``."""
    return "integration" if test_id.startswith(INTEGRATION) and not test_id.startswith(FAST) else "fast"


def suites_in(file):
    """Return the suites that can have tests in a file."""
    entries = [entry for entry in (*INTEGRATION, *FAST) if entry.startswith(f"{file}::")]
    return {suite_of(file), *map(suite_of, entries)}
