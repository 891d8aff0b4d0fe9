# The promises of the README and the manual, each with its tests below tests/.
#
# every_run: Every submission runs these tests, and CI fails if one skips.
#
# Before you cite a test, break the guard once and see that test fail. Break the line that enforces the decision:
# a test of a check alone still passes when its caller ignores the result.

Updates:
  - text: A leftover copy of a patch or a manifest cannot override the original.
    every_run:
      - machineconfig/test_conflicts.py::test_only_different_numbers_or_directories_order_two_values
      - machineconfig/test_conflicts.py::test_object_may_be_in_two_manifest_files_only_with_the_same_contents
      - state/test_known_findings.py::test_mistake_is_an_error_until_it_is_deployed_or_waived
  - text: A copied stack shares no node's patches with its original.
    every_run:
      - cli/test_new_from.py::test_copy_gets_its_own_copy_of_the_patches_of_each_node
      - cli/test_new_from.py::test_copy_cannot_keep_the_name_of_a_node
  - text: One run reports all stack file errors, or else all patch errors.
    every_run:
      - cli/test_check.py::test_all_stack_file_errors_are_reported_and_then_all_patch_errors
  - text: A run's log has no secret, and a log that cannot be written fails no run.
    every_run:
      - core/test_run_log.py::test_records_have_no_secret_no_private_key_and_no_traceback
      - cli/node_commands/test_log.py::test_command_works_if_its_log_cannot_be_written
  - text: A node stays up if its hook fails, and each `before` hook that has begun is followed by its `after` hook.
    every_run:
      - lifecycle/hooks/test_outages.py::test_node_stays_up_if_a_hook_fails
      - lifecycle/hooks/test_outages.py::test_failed_hook_stops_all_but_the_repair_of_a_node_without_pods
      - lifecycle/hooks/test_outages.py::test_run_calls_what_it_owes_while_kubernetes_is_down_and_only_once
      - e2e/test_upgrade.py::test_plain_pulumi_waits_for_the_hooks_that_its_failed_update_owes
      - lifecycle/hooks/test_outages.py::test_outage_that_a_killed_run_has_left_ends_before_the_next_begins
      - e2e/test_upgrade.py::test_reverted_files_undo_an_upgrade_that_was_killed_in_its_first_reboot
      - e2e/test_upgrade.py::test_minor_upgrades_and_a_config_take_one_outage_for_each_node_across_a_time_limit
  - text: A preview, a rehearsal and the jobs of a pull request run no hook.
    every_run:
      - lifecycle/hooks/test_outages.py::test_lab_runs_hooks_only_on_request
      - simulator/simulation/test_base_revision.py::test_broken_base_fails_and_target_none_skips_it
      - topology/test_review.py::test_added_key_needs_review
      - e2e/test_upgrade.py::test_minor_upgrades_and_a_config_take_one_outage_for_each_node_across_a_time_limit
  - text: Only the confirmed change is applied.
    every_run:
      - cli/test_up.py::test_patch_added_during_the_question_is_not_applied
      - cli/test_up.py::test_change_without_a_terminal_is_shown_but_not_applied
  - text: A release changes neither the state nor the project of a newer one.
    every_run:
      - components/state/test_release.py::test_program_rejects_the_state_of_a_newer_release
      - cli/test_newer_release.py::test_command_rejects_the_state_of_a_newer_release
      - cli/test_newer_release.py::test_command_rejects_the_project_of_a_newer_release
  - text: An update runs the inputs that its preview read, or stops.
    every_run:
      - components/runtime/test_confirmed_inputs.py::test_changed_file_is_rejected
      - e2e/test_tutorial.py::test_update_runs_neither_a_file_nor_a_replacement_that_its_plan_has_not_shown
  - text: With `--target` or `--exclude`, the plan shows only the selected steps, each with its own drain.
    every_run:
      - cli/test_preview.py::test_partial_update_shows_only_its_targets_each_with_its_own_drain
      - lifecycle/rollout/test_plan.py::test_partial_update_shares_no_drain
  - text: A transform changes only what it sets, and one that would switch a guard off stops the update first.
    every_run:
      - components/transforms/test_round_trip.py::test_transform_that_returns_its_input_changes_no_registration
      - components/transforms/test_guard.py::test_update_without_a_preview_replaces_no_vm_if_a_later_resource_would_lose_a_guard
      - components/transforms/test_guard.py::test_vm_is_replaced_only_after_an_update_has_linked_its_membership
      - components/transforms/test_guard.py::test_transform_tags_running_vms_once_and_without_a_reboot
  - text: An update erases only the machines and volumes that its plan listed.
    every_run:
      - cli/test_up.py::test_plan_ends_with_what_the_state_has_of_each_erased_machine_and_disk
      - components/platforms/test_replacements.py::test_machine_and_volumes_are_deleted_only_if_the_plan_listed_them
      - components/platforms/test_erasure_guard.py::test_deletion_that_the_plan_did_not_list_fails_the_program
      - e2e/test_tutorial.py::test_update_runs_neither_a_file_nor_a_replacement_that_its_plan_has_not_shown
  - text: After an ordinary mistake, a command erases only what was named and shown, and changes no other cluster.
    every_run:
      - cli/test_identity.py::test_pending_edit_of_the_target_is_rejected_with_both_values
      - cli/test_identity.py::test_machine_is_checked_again_after_the_question
      - cli/test_destroy.py::test_machines_of_a_refused_import_are_left_alone
      - cli/node_commands/test_questions.py::test_machine_that_is_swapped_during_the_question_is_not_erased
      - cli/node_commands/test_mistakes.py::test_state_contradicts_the_stack_file
      - cli/node_commands/test_mistakes.py::test_node_of_another_cluster_at_the_address_is_left_alone
      - components/rollout/test_restore_drill.py::test_running_machines_stop_the_first_update
      - search/vms/test_program.py::test_edit_harms_no_vm_and_no_disk
  - text: A rehearsal reaches no real machine.
    every_run:
      - simulator/simulation/test_namespace.py::test_every_address_is_local_and_nothing_leaves_the_namespace
  - text: A suggested command addresses the same stack, and in a lab only the lab.
    every_run:
      - advice/test_commands.py::test_commands_name_the_stack_and_its_organization
      - advice/test_commands.py::test_commands_in_a_lab_run_in_the_lab
      - engine/console/test_plain_hints.py::test_program_addresses_its_log_and_its_hooks
  - text: The fix for a rejected manifest deletes no object that holds data.
    every_run:
      - lifecycle/manifests/test_fixes.py::test_object_with_data_is_not_deleted
      - simulator/machine/test_kubernetes.py::test_advice_migrates_a_crd_and_keeps_its_objects
  - text: Control plane nodes change one at a time, before the workers.
    every_run:
      - components/rollout/test_hooks.py::test_control_planes_change_one_at_a_time
      - components/rollout/test_dependencies.py::test_machine_of_a_worker_follows_the_control_planes
      - e2e/test_proxmox.py::test_one_update_migrates_and_resizes_vms_and_upgrades_talos_and_kubernetes_with_one_drain_each
      - e2e/test_upgrade.py::test_minor_upgrades_and_a_config_take_one_outage_for_each_node_across_a_time_limit
  - text: etcd keeps quorum.
    every_run:
      - lifecycle/health/test_quorum.py::test_check_matches_model_and_never_violates_invariants
      - lifecycle/node/test_outage.py::test_quorum_is_checked_before_and_after_the_drain_then_leadership_moves
      - lifecycle/node/test_precautions.py::test_member_that_fails_during_the_drain_keeps_the_node_up
      - lifecycle/node_removal/test_running_node.py::test_member_stays_while_another_control_plane_is_no_member
  - text: An etcd setting that needs no reboot restarts one member at a time, behind the quorum check.
    every_run:
      - components/rollout/test_etcd_restart.py::test_next_member_restarts_only_once_the_previous_one_runs_with_the_setting
      - components/rollout/test_etcd_restart.py::test_member_does_not_restart_while_etcd_needs_it_for_quorum
      - components/rollout/test_etcd_restart.py::test_bad_setting_stops_at_the_first_member_and_is_reverted
  - text: A removal takes neither the last etcd member nor that of another node.
    every_run:
      - lifecycle/node_removal/test_running_node.py::test_last_member_is_rejected_at_once
      - lifecycle/node_removal/test_silent_machine.py::test_member_with_the_name_of_another_node_is_not_removed
  - text: A failed node stops the rollout.
    every_run:
      - components/rollout/test_hooks.py::test_node_that_stays_down_stops_the_rollout
  - text: A config that does not take effect reaches no further node.
    every_run:
      - components/rollout/test_inspection_gates.py::test_failed_volume_stops_its_change_on_every_node_but_no_other_change
      - components/rollout/test_faults.py::test_volume_that_fails_with_the_change_fails_the_path_and_leaves_no_cordon
  - text: Configs, upgrades, VM changes, offline migrations, volume growth, shared drains, moves and `reboot` pass the same gates.
    every_run:
      - components/rollout/test_faults.py::test_fault_stops_the_path_before_it_changes_the_node
  - text: A dead worker stops only other workers, and no move that has started.
    every_run:
      - components/rollout/test_faults.py::test_dead_worker_stops_no_control_plane
      - components/rollout/test_faults.py::test_started_move_finishes_while_another_worker_is_down
  - text: The VIP moves before its holder's etcd member is cut off.
    every_run:
      - components/rollout/test_faults.py::test_holder_gives_the_vip_up_while_its_etcd_member_works
  - text: Workers that are down together are in one zone.
    every_run:
      - lifecycle/rollout/test_order.py::test_batches_stay_in_one_zone_and_within_their_limit
      - lifecycle/rollout/test_order.py::test_scheduler_follows_the_batches
  - text: The plan shows a VM's old and new values, and names each disk that is detached or deleted.
    every_run:
      - components/platforms/test_machine_plan.py::test_only_a_changed_vm_is_read_and_shown_with_old_and_new_values
      - components/platforms/test_machine_plan.py::test_deletion_lists_tagged_and_unused_disks_but_no_csi_volume
  - text: A command rejects the program of another release, and no message changes a plan.
    every_run:
      - cli/test_up.py::test_program_of_another_release_is_rejected
      - cli/test_up.py::test_wording_of_a_message_changes_no_plan
  - text: A failed soak stops the rollout.
    every_run:
      - lifecycle/rollout/test_order.py::test_failed_soak_stops_the_rollout_and_stays_unfinished
  - text: Changes share one drain, and a held node gets none.
    every_run:
      - components/rollout/test_faults.py::test_upgrade_and_config_share_one_drain_and_one_reboot
      - e2e/test_proxmox.py::test_one_update_migrates_and_resizes_vms_and_upgrades_talos_and_kubernetes_with_one_drain_each
      - lifecycle/rollout/test_plan.py::test_held_node_takes_no_step_and_lists_what_it_misses
      - components/rollout/test_held_nodes.py::test_held_worker_misses_an_upgrade_and_a_config_and_then_takes_both_in_one_outage
  - text: A first update ends only when the cluster can run pods, as far as the stack installs what that takes.
    every_run:
      - lifecycle/rollout/test_usable_cluster.py::test_every_node_must_register_and_the_endpoint_must_answer
      - lifecycle/rollout/test_usable_cluster.py::test_addons_are_recognized_in_manifests
      - lifecycle/rollout/test_usable_cluster.py::test_gate_waits_only_for_a_cloud_controller_that_the_manifests_install
      - lifecycle/rollout/test_usable_cluster.py::test_gate_waits_for_the_cni_that_the_manifests_install
      - lifecycle/rollout/test_usable_cluster.py::test_pods_on_different_nodes_must_reach_each_other_in_every_attempt
  - text: A first update that has failed is finished by the next one, and a failed pull is named.
    every_run:
      - lifecycle/health/test_pulling.py::test_pull_that_still_fails_ends_the_wait_within_seconds
      - components/relay/test_bootstrap.py::test_accepted_bootstrap_counts_only_once_etcd_has_a_member
      - e2e/test_repairs.py::test_each_correction_takes_the_first_update_to_its_next_stage
      - components/rollout/test_first_update.py::test_correction_before_the_bootstrap_reboots_each_node_once_without_a_drain
  - text: An interrupted update resumes.
    every_run:
      - e2e/test_tutorial.py::test_tutorial_works_as_written
      - e2e/test_proxmox.py::test_first_update_that_was_killed_after_the_bootstrap_resumes_without_a_second_one
      - lifecycle/talos_upgrade/test_guards.py::test_interrupted_upgrade_resumes_without_repeating_a_step
      - e2e/test_tutorial.py::test_update_keeps_others_out_and_is_finished_after_a_cancellation_and_a_kill
  - text: Reverting the files undoes a failed or killed update.
    every_run:
      - components/update/test_unfinished_update.py::test_program_stops_at_an_obstacle_that_it_has_found
      - components/update/test_unfinished_update.py::test_preview_plans_from_the_config_that_the_unfinished_update_has_applied
      - e2e/test_upgrade.py::test_reverted_files_undo_an_upgrade_that_was_killed_in_its_first_reboot
      - components/rollout/test_reverts.py::test_node_moves_back_after_a_move_that_was_interrupted_in_its_reboot
      - components/rollout/test_reverts.py::test_revert_undoes_what_the_state_lacks_and_blames_nobody_else
  - text: Whichever remote call fails, an operation and its repetition either have their effect or say that they have not.
    every_run:
      - search/memory/test_calls.py::test_failed_change_is_never_a_false_success
      - search/memory/test_calls.py::test_every_function_with_a_changing_call_is_reached_by_an_operation
  - text: A change that breaks a kubelet, an API server or a pull fails again when it is repeated. Its revert and its correction finish.
    every_run:
      - search/memory/test_calls.py::test_bad_change_fails_again_and_its_remedy_finishes
  - text: A pull request's preview opens no gateway port.
    every_run:
      - cli/test_ports_for_plans.py::test_preview_of_a_pull_request_opens_no_port_but_that_of_a_plan_does
  - text: An update names each node that it could not verify, and fails for one that it took down.
    every_run:
      - components/rollout/test_faults.py::test_last_check_names_a_dead_node_and_fails_only_for_one_that_an_update_took_down
      - cli/test_up.py::test_update_without_steps_is_not_called_up_to_date_while_a_node_is_not_verified
      - components/rollout/test_documented_summaries.py::test_update_fails_for_a_node_that_stays_down_and_succeeds_once_it_is_back
  - text: A run that ends with unfinished work fails, after it has done the work that it could.
    every_run:
      - components/rollout/test_repeated_gates.py::test_repair_does_its_work_and_fails_for_a_broken_node
      - components/rollout/test_repeated_gates.py::test_new_node_without_a_node_fails_every_update_until_it_is_healthy
      - components/rollout/test_repeated_gates.py::test_only_dead_nodes_retire_while_another_is_broken_and_the_update_fails
      - cli/node_commands/test_open_work.py::test_entry_of_another_node_fails_the_command_unless_it_is_held
  - text: '`status` is not healthy while an update is unfinished.'
    every_run:
      - cli/test_status_evaluate.py::test_unfinished_update_is_a_finding_and_blocks_later_stacks
  - text: '`status` gives one next command for each node with unfinished work.'
    every_run:
      - lifecycle/node/test_open_records.py::test_status_has_one_line_and_one_command_for_a_node_with_every_record
  - text: A repeated update fails until the changed node passes its gates, and the reports name that node.
    every_run:
      - components/rollout/test_repeated_gates.py::test_repetition_fails_until_the_node_passes_its_health_gate
      - components/rollout/test_repeated_gates.py::test_state_names_the_changed_node_that_has_no_record
      - lifecycle/node/test_open_records.py::test_one_list_has_each_kind_of_record_with_its_cause_and_way_out
  - text: A cluster is never bootstrapped twice.
    every_run:
      - e2e/test_proxmox.py::test_first_update_that_was_killed_after_the_bootstrap_resumes_without_a_second_one
      - components/relay/test_bootstrap.py::test_etcd_on_another_control_plane_is_neither_bootstrapped_nor_restored
      - components/relay/test_bootstrap.py::test_nothing_starts_while_a_silent_control_plane_may_have_etcd
      - components/rollout/test_first_update.py::test_lost_etcd_is_bootstrapped_again_only_on_request
  - text: No command removes the lock of a process that runs on this host.
    every_run:
      - engine/test_lock_holders.py::test_any_program_keeps_its_lock_until_it_is_killed
  - text: '`recover` keeps the lock of an update that may still run.'
    every_run:
      - engine/recovery/test_recover.py::test_damaged_state_is_restored_only_when_its_lock_holder_is_dead
      - engine/recovery/test_recover.py::test_equal_host_name_alone_does_not_prove_that_an_update_has_ended
      - engine/recovery/test_recover_locks.py::test_running_update_keeps_its_lock_even_with_force
      - engine/recovery/test_recover_locks.py::test_lock_of_another_host_is_removed_only_with_force
  - text: Someone else's cordon stays.
    every_run:
      - lifecycle/node/test_uncordon.py::test_update_ends_by_removing_only_our_stale_cordons
  - text: No node changes before the Image Factory has its exact schematic.
    every_run:
      - components/test_images.py::test_wrong_id_stops_the_update_before_any_machine
      - e2e/test_tutorial.py::test_nodes_are_bootstrapped_once_and_have_the_schematic_with_the_key_that_the_provider_drops
  - text: A config converges whatever Unicode form its text has.
    every_run:
      - components/relay/test_endpoints.py::test_config_is_compared_with_the_text_that_the_provider_has_sent
      - e2e/test_tutorial.py::test_text_that_a_refresh_normalizes_is_no_change_even_for_a_held_node
  - text: An installer that cannot be pulled stops the upgrade first.
    every_run:
      - components/rollout/test_prepull.py::test_node_that_cannot_reach_the_registry_stops_the_upgrade
      - components/rollout/test_upgrade_preflight.py::test_failed_pull_or_snapshot_lets_no_node_upgrade
  - text: A revert rolls back a node that its upgrade has left unready, and never returns it to the failed version.
    every_run:
      - components/rollout/test_rollback.py::test_revert_rolls_the_node_back_without_waiting_for_it
      - components/rollout/test_rollback.py::test_interrupted_rollback_is_not_undone_while_the_old_version_boots
  - text: A control plane node that etcd has removed is named before its drain.
    every_run:
      - components/rollout/test_rollback.py::test_removed_member_is_named_with_its_repair_before_any_drain
  - text: A second installation never erases the working version.
    every_run:
      - lifecycle/talos_upgrade/test_steps.py::test_no_second_installation_before_the_first_is_booted
  - text: Removed APIs stop a Kubernetes upgrade first.
    every_run:
      - lifecycle/kubernetes_upgrade/test_run.py::test_removed_apis_in_use_fail_before_any_change
  - text: A Talos minor upgrade keeps, rejects or warns about what it changes on a node, and the advised patch works in the same update.
    every_run:
      - components/changes/test_version_changes.py::test_row_appears_only_with_its_condition_and_until_the_user_chooses
      - components/changes/test_version_changes.py::test_advised_patch_works_as_pasted_under_the_old_and_the_new_contract
      - components/rollout/test_upgrade_config.py::test_node_stores_the_choices_for_a_new_version_before_its_upgrade
  - text: An etcd downgrade is rejected.
    every_run:
      - components/changes/test_etcd_upgrade.py::test_talos_downgrade_that_takes_etcd_back_is_rejected
  - text: An endpoint that would invalidate the tokens of pods is rejected.
    every_run:
      - components/changes/test_token_issuer.py::test_new_endpoint_is_rejected_with_a_document_that_works
  - text: A network change that cuts a node off is reverted.
    every_run:
      - components/rollout/test_network_gate.py::test_change_that_cuts_the_node_off_is_reverted
      - components/rollout/test_network_trials.py::test_wrong_gateway_is_reverted_before_the_provider_applies_it
      - components/rollout/test_lease_gate.py::test_tried_route_that_cuts_workers_off_is_reverted_and_stops_the_rollout
  - text: A moved node keeps its etcd member.
    every_run:
      - components/rollout/test_moved_members.py::test_member_that_misses_thousands_of_writes_catches_up_in_its_move_or_in_the_next_update
      - components/rollout/test_address_moves.py::test_control_planes_keep_their_members_and_pass_the_firewalls
  - text: A moved control plane catches up with a busy etcd.
    every_run:
      - components/rollout/test_moved_members.py::test_member_that_misses_thousands_of_writes_catches_up_in_its_move_or_in_the_next_update
      - components/rollout/test_address_moves.py::test_next_update_repairs_a_member_that_is_stuck_at_its_old_url
  - text: A firewall change that cuts the pod network is reverted.
    every_run:
      - components/rollout/test_firewall_pod_network.py::test_firewall_that_closes_the_ports_of_the_cni_is_reverted
  - text: A value that Talos does not undo is never called protected or reverted.
    every_run:
      - components/changes/test_config_impact.py::test_first_or_removed_mtu_is_not_called_protected
      - components/rollout/test_network_gate.py::test_revert_names_the_first_mtu_which_stays_until_a_reboot
  - text: A move to an unreachable address is reverted.
    every_run:
      - components/rollout/test_address_moves.py::test_address_that_does_not_answer_is_reverted
  - text: A contract raise changes no certificate.
    every_run:
      - cli/raise_contract/test_command.py::test_change_of_a_certificate_cannot_be_accepted
  - text: A contract raise changes no other stack.
    every_run:
      - cli/raise_contract/test_command.py::test_shared_patch_has_both_forms_until_the_last_stack_is_raised
  - text: An upgrade works through Talos endpoints.
    every_run:
      - clients/talos/test_proxying.py::test_worker_and_endpoint_are_upgraded_through_the_endpoints
      - e2e/test_openstack.py::test_servers_are_resized_one_at_a_time_from_a_network_that_reaches_only_the_endpoints
  - text: Nodes are created, upgraded, replaced and destroyed at their public addresses.
    every_run:
      - e2e/test_cloud_machines.py::test_new_cluster_has_passed_the_pod_network_check_and_is_reached_from_outside
      - e2e/test_cloud_machines.py::test_talos_is_upgraded
      - e2e/test_cloud_machines.py::test_old_control_plane_leaves_at_its_old_public_address
      - e2e/test_cloud_machines.py::test_destroy_resets_and_deletes_every_machine
  - text: A new public address needs a firewall or a waiver.
    every_run:
      - state/test_known_findings.py::test_further_public_address_needs_a_firewall_or_a_waiver
  - text: A rotation cuts off a ready Node that the stack does not list only with a waiver.
    every_run:
      - components/rollout/test_other_nodes.py::test_rotation_cuts_off_a_ready_node_only_with_a_waiver_or_once_it_has_begun
  - text: A machine that lacks its node's address gets no config at a public address.
    every_run:
      - e2e/test_cloud_machines.py::test_stack_file_with_machines_behind_nat_stops_at_swapped_addresses_and_then_comes_up
  - text: A failure in one cluster spares the later ones.
    every_run:
      - cli/many_stacks/test_commands.py::test_first_failure_stops_even_unrelated_stacks
      - cli/many_stacks/test_commands.py::test_unhealthy_stack_gets_its_repair_but_holds_back_the_next
  - text: An import changes no node.
    every_run:
      - e2e/test_proxmox.py::test_import_into_another_stack_changes_no_node
      - components/rollout/test_import_gate.py::test_other_config_on_any_node_stops_the_import
      - components/rollout/test_import_gate.py::test_comparison_comes_first_for_each_resource_that_can_change_a_node
      - components/rollout/test_import_gate.py::test_nodes_that_match_the_stack_pass_unchanged
      - e2e/test_proxmox.py::test_lost_state_is_rebuilt_and_a_node_that_is_left_out_after_a_rejected_attempt_is_not_erased
      - components/platforms/test_failed_imports.py::test_openstack_volume_of_another_size_is_not_grown_by_its_import
  - text: The Kubernetes API stays available in a kubeadm migration.
    every_run:
      - components/rollout/test_migration_order.py::test_each_node_joins_before_the_node_it_replaces_is_removed
      - components/rollout/test_migration_gates.py::test_gate_blocks_while_a_kubeadm_node_holds_the_vip
      - lifecycle/kubeadm_removal/test_precautions.py::test_control_plane_is_drained_and_off_before_it_leaves_etcd
      - lifecycle/kubeadm_removal/test_precautions.py::test_nothing_is_written_while_another_member_is_down
      - e2e/test_kubeadm_migration.py::test_api_serves_the_old_kubeconfig_and_tokens_throughout_the_migration
  - text: Imported secrets join no kubeadm cluster that answers and that the stack does not describe.
    every_run:
      - components/test_imported_pki.py::test_program_stops_before_it_registers_a_resource
      - components/test_imported_pki.py::test_section_must_list_every_machine_with_its_role
      - components/test_imported_pki.py::test_check_that_could_not_run_stops_only_a_first_update
  - text: A new cluster with a kubeadm PKI needs no confirmation, and secrets with a Talos CA reach no unverified machine.
    every_run:
      - components/test_cluster_from_pki.py::test_first_source_decides_whether_machines_are_blank_also_after_an_interruption
      - components/test_cluster_from_pki.py::test_cluster_takes_no_talos_ca_that_its_topology_does_not_import
      - e2e/test_own_machines.py::test_admin_conf_of_the_old_cluster_works
      - cli/test_existing_pki.py::test_plan_announces_an_empty_cluster
  - text: A kubeadm node stays until its successor is ready, and the API servers can read each other's Secrets.
    every_run:
      - lifecycle/kubeadm_removal/test_precautions.py::test_machine_stays_until_the_node_of_its_successor_is_ready
      - lifecycle/kubeadm_removal/test_precautions.py::test_control_plane_stays_while_the_api_servers_cannot_read_each_others_secrets
  - text: A kubeadm machine is drained only when the pod network of the Talos nodes works.
    every_run:
      - lifecycle/kubeadm_removal/test_pod_network.py::test_dropped_traffic_keeps_the_old_machine
      - lifecycle/kubeadm_removal/test_pod_network.py::test_ready_successor_whose_cni_cannot_create_a_pod_keeps_the_old_machine
      - components/rollout/test_migration_steps.py::test_successor_that_is_cut_off_from_the_pod_network_stops_the_next_removal_and_fails_the_update
  - text: A kubeadm migration stops at a successor that cannot take pods.
    every_run:
      - components/rollout/test_migration_steps.py::test_successor_that_cannot_take_pods_fails_its_join_and_every_later_removal
  - text: A node does not take kube-vip's address for its own.
    every_run:
      - machineconfig/test_floating_addresses.py::test_filters_leave_out_an_endpoint_without_a_known_owner
  - text: The last kubeadm control plane node stays until kube-vip runs on Talos.
    every_run:
      - lifecycle/kubeadm_removal/test_kube_vip.py::test_only_a_stable_pod_on_a_talos_control_plane_counts
  - text: After an import, an upgrade, a raise of the contract and an added node change only what they should.
    every_run:
      - migration/talos/test_journey.py::test_each_step_after_an_import_changes_only_what_it_should
  - text: An import that succeeds passes `check`.
    every_run:
      - migration/talos/test_manifests.py::test_import_writes_nothing_if_the_secrets_exceed_the_size_limit
      - migration/talos/test_manifests.py::test_large_secret_becomes_an_encrypted_file_that_a_repeated_import_keeps
  - text: An import encrypts every text that is not clearly public, and leaves ordinary settings readable.
    every_run:
      - migration/talos/test_public_values.py::test_token_is_encrypted_in_every_field_that_identifies_no_hardware_and_has_no_fixed_format
      - migration/talos/test_public_values.py::test_ordinary_word_is_encrypted_where_nothing_says_that_it_is_a_setting
      - migration/talos/test_public_values.py::test_ordinary_settings_stay_readable
  - text: An import lists a public address as a /32, unless the platform of an adopted VM needs the subnet.
    every_run:
      - migration/talos/test_public_addresses.py::test_node_network_has_no_public_address_but_those_of_the_nodes
  - text: An imported stack stays valid without `importFrom`, and in a lab.
    every_run:
      - migration/talos/test_imported_key.py::test_stack_stays_valid_with_generated_secrets
  - text: The steps for a rejected encryption config keep every resource readable.
    every_run:
      - migration/kubeadm/test_encryption.py::test_steps_end_the_rejection_and_keep_everything_readable
  - text: A reverted migration step lifts its own cordon, and restores the pool member.
    every_run:
      - lifecycle/kubeadm_removal/test_revert.py::test_machine_that_was_not_powered_off_is_uncordoned
      - lifecycle/kubeadm_removal/test_revert.py::test_cordon_of_the_user_stays
      - lifecycle/kubeadm_removal/test_revert.py::test_pool_member_returns_with_its_settings_after_two_attempts
      - components/test_kubeadm_machines.py::test_machine_after_up_to_is_uncordoned_and_a_missing_one_is_reported
  - text: A kubeadm migration can go back.
    every_run:
      - components/changes/test_migration.py::test_reverted_nodes_can_migrate_again_one_by_one
      - lifecycle/kubeadm_removal/test_members.py::test_node_reverted_to_kubeadm_is_detected_and_not_reset
      - cli/node_commands/test_going_back.py::test_reset_uncordons_the_old_machine_before_its_own_drain
  - text: '`talos-stacks update` keeps the files that you changed.'
    every_run:
      - cli/test_update.py::test_changed_and_deleted_files_are_left_alone
  - text: A preview neither shows nor contacts the substitute of an unknown Output, and the update checks the real value before it configures a node.
    every_run:
      - components/test_outputs.py::test_known_outputs_give_the_inputs_of_plain_values_and_unknown_ones_show_no_substitute
      - components/test_outputs.py::test_preview_contacts_no_substitute
      - components/test_outputs.py::test_update_checks_the_real_values_before_it_registers_a_part
      - components/test_outputs.py::test_saved_plan_is_rejected_only_with_unknown_values

Data:
  - text: A drain keeps the last of a workload's ready pods until a replacement is ready.
    every_run:
      - clients/kubernetes/test_last_pods.py::test_workload_on_one_node_always_has_a_ready_pod
  - text: The waiver `cni-change` turns the workload check off only until the last node has rebooted, and the applications must then be back.
    every_run:
      - components/rollout/test_cni_switch.py::test_leftover_waiver_turns_no_check_off
      - components/rollout/test_cni_switch.py::test_last_reboot_and_the_next_update_fail_if_the_application_stays_down
  - text: A drain stops if that replacement fails on a node that the rollout has changed.
    every_run:
      - components/rollout/test_workload_promises.py::test_drain_keeps_the_last_pod_if_its_replacement_fails_on_a_changed_node
  - text: A drain keeps a workload's last ready pod if its replacement cannot be scheduled, unless only this node suits the pod.
    every_run:
      - components/rollout/test_workload_promises.py::test_last_drain_keeps_the_application_if_the_change_has_made_the_other_nodes_unfit
      - components/rollout/test_workload_promises.py::test_only_worker_changes_although_its_pods_have_nowhere_to_go
      - clients/kubernetes/test_last_pods.py::test_pod_that_is_bound_to_the_node_is_evicted
      - lifecycle/workload/test_erased_workloads.py::test_retirement_stops_before_the_last_pod_until_another_node_takes_it
      - lifecycle/workload/test_erased_workloads.py::test_repair_of_a_failed_workload_does_not_wait_for_room_for_another
  - text: A workload that is deleted or scaled to zero has no entry.
    every_run:
      - lifecycle/workload/test_workload_list.py::test_failed_workload_that_is_scaled_to_zero_has_no_entry
      - lifecycle/node/test_open_records.py::test_workload_is_reported_only_while_it_lacks_pods
  - text: Deleting a Node does not delete the entry of its workloads.
    every_run:
      - lifecycle/workload/test_store.py::test_deleting_the_damaged_node_does_not_let_the_next_one_go
  - text: Scaling a workload down does not lower what it needs once it is scaled up again.
    every_run:
      - lifecycle/workload/test_workload_edits.py::test_scaled_workload_needs_its_earlier_pods_or_as_many_as_it_wants
  - text: A rolling update that makes progress is healthy, and a restart hides no crash.
    every_run:
      - lifecycle/workload/test_workload_edits.py::test_update_is_healthy_once_it_has_made_progress
      - lifecycle/workload/test_workload_edits.py::test_restart_does_not_hide_a_late_crash
  - text: When an update succeeds, every workload that had a pod on a changed node is still back.
    every_run:
      - components/rollout/test_workload_promises.py::test_crash_after_the_last_node_fails_the_update_and_its_repetition
      - search/workloads/test_promises.py::test_no_example_breaks_a_promise
  - text: While a workload lacks pods that it had before, a node goes down only if that may be the repair.
    every_run:
      - lifecycle/workload/test_decision.py::test_node_changes_only_if_that_may_be_the_repair
      - components/rollout/test_workload_promises.py::test_late_crash_stops_the_rollout_and_its_repetition
      - search/workloads/test_promises.py::test_no_example_breaks_a_promise
  - text: After a workload has failed, a revert has a next step, and starts with the nodes on which pods are stuck.
    every_run:
      - search/workloads/test_promises.py::test_grid_keeps_the_promises
      - search/workloads/test_promises.py::test_known_scenario_keeps_the_promises
      - components/rollout/test_workload_promises.py::test_revert_starts_with_the_node_on_which_pods_are_stuck
      - components/rollout/test_workload_promises.py::test_revert_reaches_every_changed_node_although_it_repairs_nothing
      - search/workloads/test_promises.py::test_no_example_breaks_a_promise
  - text: A drain respects disruption budgets.
    every_run:
      - lifecycle/node/test_outage.py::test_budget_protects_a_ready_node_that_talos_calls_unready
      - clients/kubernetes/test_drain.py::test_drain_waits_for_disruption_budget
  - text: A drain deletes no pod without a controller.
    every_run:
      - lifecycle/node/test_draining.py::test_pod_without_a_controller_stops_the_outage_before_the_cordon
  - text: A drain turns off no KubeVirt VM that would stay off.
    every_run:
      - lifecycle/workload/test_casualties.py::test_vm_that_would_stay_off_stops_the_outage_before_the_cordon
  - text: A pod or a VM that would stop a drain stops an update or a reboot before its first node.
    every_run:
      - components/rollout/test_drain_preflight.py::test_update_and_its_repetition_change_no_node_until_the_pod_is_gone
      - components/rollout/test_drain_preflight.py::test_reboot_of_several_nodes_does_not_begin
  - text: The default installations of Rook and Longhorn, and earlier damage on other nodes, hold up no node.
    every_run:
      - lifecycle/workload/test_default_installations.py::test_default_rook_and_other_warnings_that_no_reboot_changes_pass
      - lifecycle/workload/test_default_installations.py::test_three_longhorn_replicas_on_two_workers_pass_and_each_rebuild_is_awaited
      - lifecycle/workload/test_default_installations.py::test_old_damage_does_not_hold_up_a_node_without_a_good_copy
  - text: A copy that is lost in a drain holds up every other node, even in a later update.
    every_run:
      - lifecycle/workload/test_default_installations.py::test_damage_of_an_earlier_run_holds_up_every_node_but_the_one_to_repair
  - text: Storage in a state that needs a person fails at once, with its remedy.
    every_run:
      - lifecycle/workload/test_default_installations.py::test_state_that_needs_a_person_fails_at_once_with_its_remedy
  - text: Health checks keep a replica available.
    every_run:
      - lifecycle/node/test_draining.py::test_system_that_the_stack_file_does_not_list_stops_the_drain
      - lifecycle/workload/test_default_installations.py::test_single_good_copy_stops_the_drain_of_its_node
      - lifecycle/node/test_outage.py::test_failing_health_check_stops_it_unless_skipped_with_a_warning
      - e2e/test_upgrade.py::test_minor_upgrades_and_a_config_take_one_outage_for_each_node_across_a_time_limit
      - engine/plugin/test_health_checks.py::test_failing_check_stops_the_step_before_it_changes_a_worker
  - text: An erased disk that Longhorn no longer uses is reported, with commands that add it again.
    every_run:
      - lifecycle/node/test_erased_disks.py::test_wait_warns_once_and_ends_early_only_without_a_spare_node
      - lifecycle/node/test_erased_disks.py::test_wait_for_a_degraded_volume_prints_the_commands
      - lifecycle/node/test_health_checks.py::test_rejoin_finishes_once_the_printed_commands_have_run
  - text: The last replica of a Longhorn volume is not erased.
    every_run:
      - lifecycle/node/test_outage.py::test_last_replica_stops_only_an_erasure
      - lifecycle/node/test_losses.py::test_replica_is_the_last_unless_a_ready_disk_has_another
      - lifecycle/node/test_precautions.py::test_replica_that_becomes_the_last_during_the_drain_stops_an_erasure
      - lifecycle/node_removal/test_silent_machine.py::test_dead_machine_with_the_last_replica_of_a_volume_stays
  - text: Commands list their losses before they ask.
    every_run:
      - cli/test_reboot.py::test_command_lists_its_losses_before_it_asks_and_needs_the_lock
      - cli/test_reboot.py::test_up_lists_its_losses_before_it_asks
  - text: Only the typed name or `--yes` confirms `destroy`, `reset`, `wipe` and `etcd restore`.
    every_run:
      - cli/destroy/test_checks.py::test_only_the_name_of_the_stack_confirms
      - cli/node_commands/test_questions.py::test_only_the_name_confirms
      - cli/etcd_restore/test_checks.py::test_restore_erases_nothing_unless_the_cluster_name_is_typed
  - text: No step erases a node that runs an untested Talos version.
    every_run:
      - lifecycle/health/test_untested.py::test_step_changes_nothing_until_the_node_runs_a_tested_version
      - lifecycle/health/test_untested.py::test_destroy_is_rejected_before_it_resets_any_other_node
      - lifecycle/health/test_untested.py::test_dead_node_is_removed_from_a_cluster_with_that_version
  - text: Only a machine that reports its node's identity is changed.
    every_run:
      - clients/talos/test_guard.py::test_other_machine_gets_no_change
      - cli/test_identity.py::test_machine_is_checked_again_after_the_question
      - cli/node_commands/test_questions.py::test_machine_that_is_swapped_during_the_question_is_not_erased
  - text: A command acts on what is deployed, not on a pending edit.
    every_run:
      - cli/test_identity.py::test_pending_edit_of_the_target_is_rejected_with_both_values
      - cli/test_destroy.py::test_question_names_the_nodes_of_the_state_and_the_provider_gets_their_identities
  - text: A new cluster gets no config while another cluster answers at its VIP or endpoint.
    every_run:
      - components/update/test_new_cluster.py::test_program_stops_before_it_registers_a_resource
  - text: '`up` creates no second stack for a cluster that it can detect.'
    every_run:
      - cli/test_second_stack.py::test_stack_is_created_only_while_no_machine_is_configured
      - cli/test_organizations.py::test_stack_of_another_organization_is_named_and_not_created_again
  - text: Another cluster's talosconfig is rejected.
    every_run:
      - cli/test_identity.py::test_talosconfig_of_another_cluster_is_rejected
      - cli/test_identity.py::test_talosconfig_is_compared_with_a_readable_state
  - text: Destroying a rejected copy leaves the original alone.
    every_run:
      - cli/test_destroy.py::test_machines_of_a_refused_import_are_left_alone
      - cli/test_destroy.py::test_adopted_vms_of_a_refused_import_are_not_deleted
      - engine/plugin/test_membership.py::test_machine_that_an_import_never_configured_is_left_alone
  - text: A change of the stack file erases no VM or volume that the user has not named.
    every_run:
      - components/platforms/test_guarded_data.py::test_stack_file_replaces_a_vm_only_with_the_advised_command
      - components/platforms/test_guarded_data.py::test_volume_outlives_its_entry_even_if_the_vm_is_named
      - components/platforms/test_guarded_data.py::test_proxmox_volume_is_detached_only_with_retire
      - components/platforms/test_no_key_erases.py::test_no_key_erases_anything_unless_it_is_retire
      - components/platforms/test_running_nodes.py::test_node_that_is_back_after_a_reset_is_erased_only_by_its_name
      - e2e/test_openstack.py::test_advised_command_replaces_one_server_at_a_time_and_keeps_the_data_volume
  - text: Removing a manifest deletes no claim or volume.
    every_run:
      - lifecycle/manifests/test_apply_and_prune.py::test_claims_and_volumes_are_kept_and_named
      - lifecycle/manifests/test_apply_and_prune.py::test_object_is_kept_if_a_lasting_claim_would_be_deleted_with_it
  - text: A copy of `Cluster.compose` keeps every gate and guard.
    every_run:
      - components/test_composition.py::test_copy_registers_what_cluster_does
      - components/test_composition.py::test_composition_that_would_lose_a_guard_is_rejected
      - components/test_composition.py::test_manual_shows_the_method_of_cluster
  - text: A program's own machine is replaced or deleted only if the update names its node.
    every_run:
      - components/test_own_machines.py::test_change_replaces_no_machine_that_is_not_named
      - components/test_own_machines.py::test_missing_entry_is_rejected_before_any_machine_is_registered
      - components/test_own_machines.py::test_new_boot_image_changes_only_machines_that_have_not_joined
      - components/test_own_machines.py::test_unfinished_replacement_continues_only_if_it_is_named_again
      - e2e/test_own_machines.py::test_change_erases_no_machine_that_the_update_does_not_name
      - e2e/test_own_machines.py::test_old_machine_can_be_kept_after_a_failed_replacement
  - text: A program's own machine is deleted only after its node has left the cluster.
    every_run:
      - e2e/test_own_machines.py::test_vanished_machine_is_rebuilt_and_retired_node_leaves_before_its_machine
      - engine/plugin/test_membership.py::test_machine_is_deleted_first_only_in_its_turn
      - e2e/test_own_machines.py::test_machines_are_replaced_one_at_a_time
      - e2e/test_own_machines.py::test_machine_that_is_deleted_first_leaves_the_cluster_before_that
      - components/test_own_machines.py::test_machine_that_cannot_be_gated_is_rejected
  - text: Deleting a node's entry from a stack file wipes nothing.
    every_run:
      - e2e/test_proxmox.py::test_deleted_entry_of_a_node_is_rejected_and_erases_nothing
      - components/test_deployed_cluster.py::test_deleted_entry_of_a_node_stops_the_program_before_its_resources
      - components/changes/test_node_changes.py::test_missing_nodes_are_sorted_by_name
  - text: A machine with a Ready Node does not count as dead.
    every_run:
      - lifecycle/node_removal/test_silent_machine.py::test_machine_with_a_ready_node_is_not_dead
  - text: '`etcd rejoin` erases no member that could then copy corrupt data.'
    every_run:
      - lifecycle/node/test_rejoin.py::test_member_is_not_erased_if_it_could_copy_damage
  - text: '`up` resumes a replacement after each of its steps.'
    every_run:
      - e2e/test_proxmox.py::test_replacement_resumes_after_a_changed_uuid_and_after_a_kill_with_an_unconfigured_vm
      - engine/recovery/test_recover.py::test_duplicate_entry_is_removed_after_a_copy_once_no_update_runs
      - engine/recovery/test_recover_state.py::test_leftover_entry_is_removed_only_after_a_copy
      - cli/test_up_proxmox.py::test_duplicate_entry_of_an_interrupted_replacement_is_removed_before_the_preview
  - text: A resumed replacement keeps the new machine.
    every_run:
      - cli/test_replace.py::test_new_machine_is_kept_until_the_replacement_has_finished
  - text: '`wipe` erases only the disk that it showed, even if device names change.'
    every_run:
      - cli/test_wipe_identity.py::test_repetition_after_a_timeout_and_a_swap_wipes_no_second_disk
      - cli/node_commands/test_wipe.py::test_swap_during_the_question_wipes_the_disk_that_was_shown
  - text: '`wipe` rejects the system disk.'
    every_run:
      - cli/node_commands/test_wipe.py::test_system_disk_is_rejected_with_a_list_of_the_data_disks
  - text: A failed hardware check erases no disk.
    every_run:
      - components/rollout/test_inspection_gates.py::test_faults_of_all_new_machines_are_reported_once_with_their_hardware
      - components/rollout/test_faults.py::test_fault_stops_the_path_before_it_changes_the_node
      - components/rollout/test_inspection_gates.py::test_fault_of_one_new_machine_stops_the_installation_of_another
      - components/rollout/test_server_gate.py::test_earlier_installation_is_wiped_only_after_the_hardware_check
  - text: An installation over data needs that node's waiver.
    every_run:
      - lifecycle/inspection/test_fit.py::test_only_a_waiver_for_that_node_and_fault_allows_erasing
  - text: '`discover` never chooses a disk with data.'
    every_run:
      - cli/discover/test_write.py::test_disk_with_data_is_never_chosen_and_a_logical_volume_never_offered
  - text: A running server is power-cycled only on request.
    every_run:
      - lifecycle/servers/test_spec.py::test_only_a_confirmed_server_loses_power
      - lifecycle/servers/test_run.py::test_advice_of_doctor_lets_up_boot_a_server_that_runs_something_else
      - components/rollout/test_server_gate.py::test_server_that_runs_something_else_stops_every_boot_until_it_is_confirmed
      - cli/test_bmc_options.py::test_update_may_cut_the_power_of_the_named_servers_only
  - text: A BMC must manage the machine at its node's address.
    every_run:
      - lifecycle/servers/test_run.py::test_machine_at_the_address_must_be_the_server_of_the_bmc
  - text: Disk keys that would lock a node out are rejected.
    every_run:
      - components/changes/test_disk_encryption.py::test_keys_that_cannot_open_existing_disks_are_rejected
  - text: A VM migrates only when its `host` changes, or on request. What cannot migrate changes nothing.
    every_run:
      - components/platforms/test_proxmox_migrations.py::test_changed_host_migrates_live_once_and_ha_then_has_the_last_word
      - components/platforms/test_proxmox_migrations.py::test_what_cannot_migrate_is_rejected_before_any_change
  - text: A revert brings a VM back, also if its migration was still running. A migration whose check could not run does not start.
    every_run:
      - components/platforms/test_proxmox_migrations.py::test_revert_while_the_migration_still_runs_brings_the_vm_back_afterward
      - components/platforms/test_proxmox_migrations.py::test_migration_whose_check_cannot_run_does_not_start
  - text: A plain `up` does what `status` says that it would.
    every_run:
      - components/rollout/test_drift.py::test_update_does_what_status_says_that_it_would
  - text: '`up` ends after its preview only if that has seen nothing to do.'
    every_run:
      - components/update/test_settled.py::test_anything_that_an_update_would_act_on_or_report_needs_that_update
  - text: '`up` downgrades no node that was upgraded by hand.'
    every_run:
      - components/rollout/test_drift.py::test_update_stops_before_a_downgrade_and_its_advice_works
  - text: A label or taint that leaves the files leaves the Node, and other people's stay.
    every_run:
      - components/rollout/test_drift.py::test_marks_follow_the_files_and_other_peoples_stay
  - text: A worker never gets the role label of a control plane.
    every_run:
      - components/rollout/test_drift.py::test_patch_cannot_make_a_worker_pass_for_a_control_plane
  - text: A role label outlasts the deletion of a resource that has set it before.
    every_run:
      - components/rollout/test_drift.py::test_role_label_that_a_deleted_resource_removes_comes_back
  - text: Drift never replaces a VM.
    every_run:
      - components/platforms/test_replacements.py::test_drift_never_plans_a_replacement
  - text: Only you request a replacement.
    every_run:
      - components/platforms/test_replacements.py::test_replacement_that_only_the_provider_wants_stops_preview_and_update
  - text: A VM keeps its disk for `/var`, and its UUID.
    every_run:
      - components/platforms/test_proxmox_placement.py::test_disk_for_var_is_never_detached
      - components/platforms/test_proxmox_placement.py::test_serial_number_keeps_the_uuid_and_stays_with_the_cache_mode_without_its_key
  - text: A volume keeps its disk.
    every_run:
      - components/platforms/test_disk_identity.py::test_other_changes_keep_the_disks_or_are_rejected
      - components/platforms/test_proxmox_changes.py::test_disk_of_a_csi_driver_is_never_detached
      - machineconfig/test_slot_selector.py::test_selector_matches_only_its_slot
  - text: A volume that returns to the stack file gets its old disk, or the update stops.
    every_run:
      - components/platforms/test_proxmox_updates.py::test_restored_volume_gets_its_disk_back
      - components/platforms/test_proxmox_updates.py::test_volume_gets_no_empty_disk_beside_an_unused_one_of_unknown_origin
  - text: A VM that cannot be checked is not changed, and a failed change leaves a VM running or says that it is off.
    every_run:
      - components/platforms/test_proxmox_updates.py::test_vm_that_cannot_be_read_stops_only_its_own_change
      - components/platforms/test_proxmox_updates.py::test_failed_disk_move_leaves_the_vm_running_with_all_its_disks
      - components/platforms/test_proxmox_updates.py::test_vm_that_cannot_start_again_is_reported_as_off
  - text: A larger disk ends as a larger volume, and other disks stay attached.
    every_run:
      - components/platforms/test_proxmox_changes.py::test_disks_change_beside_one_that_the_stack_does_not_own
      - lifecycle/node/test_growth.py::test_growth_resumes_from_what_the_node_reports_and_status_names_the_unused_room
      - components/rollout/test_faults.py::test_growth_drains_and_reboots_once_and_fills_the_disk
      - components/rollout/test_growth_order.py::test_membership_waits_until_the_volumes_of_its_node_have_grown
  - text: A VM on an offline host is given up only on request, after a confirmation, and if its successor can be created.
    every_run:
      - components/platforms/test_proxmox_outage.py::test_vm_is_given_up_only_after_a_confirmation
      - components/platforms/test_proxmox_outage.py::test_vm_stays_if_its_successor_cannot_be_created
  - text: A rebuild is advised only if it is accepted, and its node joins before other pending changes.
    every_run:
      - components/platforms/test_proxmox_rebuild_rule.py::test_rebuild_that_cannot_work_is_neither_advised_nor_accepted
      - components/rollout/test_rebuild_order.py::test_rebuilt_nodes_join_before_any_other_node_takes_a_step
      - components/platforms/test_proxmox_dead_host.py::test_vm_is_not_given_up_while_its_node_answers
      - cli/test_up_proxmox.py::test_vm_is_marked_as_given_up_after_the_confirmation_and_before_the_update
  - text: A host that returns gets no unconfirmed change, and its old VM is stopped before the new one is created.
    every_run:
      - components/platforms/test_proxmox_outage.py::test_update_stops_if_a_host_fails_or_returns_after_its_preview
      - components/platforms/test_proxmox_outage.py::test_old_vm_is_stopped_if_its_host_returns_during_the_rebuild
  - text: A guest that has got the ID of a deleted VM is neither changed nor deleted.
    every_run:
      - components/platforms/test_proxmox_changes.py::test_guest_that_has_got_the_id_of_a_deleted_vm_is_left_alone
      - components/platforms/test_vm_identity.py::test_guest_with_another_uuid_is_left_alone_also_after_a_refresh
      - components/platforms/test_vm_identity.py::test_vm_is_checked_again_when_its_replacement_begins
      - components/platforms/test_leaving_vms.py::test_guest_that_gets_the_id_during_the_drain_stops_the_deletion
      - cli/test_vm_identity.py::test_guest_that_has_got_the_id_survives_destroy
  - text: An import takes only the VM that its node runs in.
    every_run:
      - components/platforms/test_vm_identity.py::test_import_rejects_a_vm_that_its_node_does_not_report
      - components/platforms/test_vm_identity.py::test_import_rejects_a_server_that_its_node_does_not_report
  - text: A stale VM is stopped and reported, and its successor is not.
    every_run:
      - components/platforms/test_proxmox_outage.py::test_stale_vm_is_stopped_once_and_reported_until_it_is_gone
  - text: '`recover` forgets no orphan that it could not delete.'
    every_run:
      - cli/test_repeated_recovery.py::test_recover_fails_until_the_orphan_is_deleted
  - text: The command that a failed replacement prints finishes it.
    every_run:
      - cli/test_repeated_replacement.py::test_printed_command_fails_again_and_then_finishes
      - cli/test_repeated_replacement.py::test_vm_that_is_gone_after_its_failed_deletion_is_created_again
  - text: '`recover` deletes no VM that is in the state.'
    every_run:
      - engine/recovery/test_proxmox_orphans.py::test_vm_in_the_state_is_never_touched
  - text: A removal follows the `rollout.reset` and `rollout.drain` of its own update.
    every_run:
      - components/test_removal_settings.py::test_removal_uses_the_current_settings
      - components/test_deployed_cluster.py::test_provider_gets_the_removal_settings_of_the_update_that_retires_a_node
  - text: Plain Pulumi destroys the whole cluster, or nothing.
    every_run:
      - engine/test_plain_destroy.py::test_one_protected_resource_keeps_the_whole_cluster
      - e2e/test_repairs.py::test_plain_destroy_deletes_nothing_or_everything
  - text: On bare metal, a destroy keeps the secrets until it has seen a control plane node's reset.
    every_run:
      - cli/destroy/test_repetition.py::test_nodes_that_fall_silent_keep_their_secrets_until_they_return
      - cli/destroy/test_repetition.py::test_nothing_is_deleted_while_only_workers_answer
  - text: Nothing changes if the flags of Pulumi are unknown.
    every_run:
      - engine/test_unknown_command.py::test_renamed_pulumi_is_found_and_a_hidden_one_stops_the_program
      - engine/test_plain_destroy.py::test_provider_stops_if_it_cannot_tell_whether_pulumi_destroys
  - text: A partial update never splits an operation.
    every_run:
      - components/test_pulumi_flags.py::test_partial_update_never_splits_an_operation
      - engine/test_flags.py::test_every_flag_in_the_help_is_classified
      - components/test_pulumi_flags.py::test_program_checks_the_flags
  - text: Pulumi gets each signal once, and an interrupted run never counts as a success.
    every_run:
      - engine/test_launcher.py::test_pulumi_gets_each_signal_once_and_its_exit_code_of_0_is_no_success
  - text: No node begins after the time limit.
    every_run:
      - components/rollout/test_faults.py::test_time_limit_stops_each_path_of_the_hooks_before_it_changes_the_node
  - text: A stale or used plan changes nothing.
    every_run:
      - cli/test_stale_plans.py::test_stale_plan_is_rejected_before_any_preview
  - text: Neither pipeline applies a plan that the default branch has left behind.
    every_run:
      - pipelines/test_scenarios.py::test_plan_that_the_default_branch_has_left_behind_is_not_applied
  - text: A new credential goes only to the URL in the state.
    every_run:
      - cli/test_credentials.py::test_new_credential_goes_only_to_the_server_in_the_state
  - text: A replaced credential is encrypted in the state.
    every_run:
      - engine/provider_credentials/test_credential_copies.py::test_new_login_is_a_secret_in_the_state
  - text: '`destroy` resets no node with a revoked credential.'
    every_run:
      - cli/test_credentials.py::test_destroy_resets_nothing_until_the_credential_is_replaced
  - text: '`destroy` deletes no orphaned VM before a confirmation.'
    every_run:
      - cli/destroy/test_recovery.py::test_declined_destroy_deletes_no_orphan
  - text: An update deletes neither a foundation's protected data nor a gateway that is in use.
    every_run:
      - components/foundation/test_foundation_changes.py::test_harmful_change_is_rejected
  - text: A command leaves the gateway's ports open for a running update.
    every_run:
      - engine/ports/test_port_forwards.py::test_update_keeps_its_ports_whenever_it_starts_during_the_end_of_a_command
      - engine/ports/test_port_forwards.py::test_command_leaves_the_ports_to_an_update_that_makes_them_permanent
  - text: Under plain Pulumi, the gateway's ports close after a failure and after Ctrl-C.
    every_run:
      - engine/ports/test_port_keeper.py::test_ports_are_closed_before_pulumi_exits
  - text: A new endpoint or CA replaces no Kubernetes provider of the stack, unless the user names it.
    every_run:
      - components/test_previewed_outputs.py::test_kubeconfig_fails_unless_each_replaced_provider_is_named
      - components/test_deployed_cluster.py::test_kubernetes_provider_that_has_the_old_endpoint_stops_the_preview
  - text: Plain Pulumi cannot destroy a cluster until its protection is lifted.
    every_run:
      - components/test_options.py::test_only_secrets_and_kubeconfig_of_new_cluster_are_protected
      - engine/test_plain_destroy.py::test_provider_skips_drains_only_in_a_destroy_that_has_passed
      - engine/test_plain_destroy.py::test_one_protected_resource_keeps_the_whole_cluster
      - e2e/test_tutorial.py::test_pulumi_destroys_the_cluster_only_once_its_protection_is_lifted
  - text: A foundation outlives its clusters.
    every_run:
      - lifecycle/test_foundation_guard.py::test_guard_names_stacks_with_tagged_addresses
      - components/foundation/test_foundation.py::test_guard_depends_on_network_gateway_and_database
      - lifecycle/test_foundation_guard.py::test_guard_records_a_recreated_gateway_but_cannot_be_deleted_while_in_use
      - e2e/test_scaleway.py::test_foundation_is_destroyed_only_after_its_cluster_and_keeps_its_data
  - text: An update does not create the missing objects of a manifest that another tool took over.
    every_run:
      - lifecycle/manifests/test_run.py::test_missing_object_of_a_taken_over_manifest_is_neither_created_nor_drift
  - text: Only a new cluster gets a bootstrap-only manifest, and no update changes, prunes or recreates its objects.
    every_run:
      - components/test_bootstrap_manifests.py::test_only_a_cluster_that_starts_empty_is_new
      - lifecycle/manifests/test_run.py::test_released_objects_are_neither_changed_nor_pruned_nor_recreated
      - machineconfig/test_manifests.py::test_bootstrap_only_manifests_are_in_no_machine_config
      - components/test_deployed_cluster.py::test_running_cluster_gets_no_bootstrap_only_manifest
  - text: A workload that a manifest has created or changed fails every update until it is seen healthy, and none afterwards.
    every_run:
      - lifecycle/manifests/test_run.py::test_failed_revert_stays_open_until_the_workload_is_seen_healthy
      - lifecycle/manifests/test_run.py::test_every_workload_of_a_new_cluster_is_open
      - lifecycle/manifests/test_run.py::test_open_entry_fails_the_run_until_the_workload_is_healthy
  - text: Objects that another tool took over are not deleted.
    every_run:
      - lifecycle/manifests/test_apply_and_prune.py::test_taken_over_objects_leave_inventory_but_are_not_deleted
  - text: Without any setting, a snapshot precedes the steps that cannot be undone.
    every_run:
      - components/changes/test_irreversible_steps.py::test_steps_follow_from_the_stack_file
      - components/rollout/test_etcd_backup.py::test_update_takes_one_snapshot
      - components/rollout/test_etcd_backup.py::test_snapshot_precedes_the_resources_of_secrets_and_nodes
  - text: A destroyed cluster leaves a snapshot that the stack can decrypt.
    every_run:
      - cli/destroy/test_snapshot.py::test_snapshot_precedes_the_first_reset_and_opens_without_the_state
  - text: "A destroy stops without its snapshot, unless the stack file has `backup: false`. A resumed one finishes."
    every_run:
      - cli/destroy/test_snapshot.py::test_control_planes_that_cannot_be_reached_stop_the_destroy_of_vms
      - cli/destroy/test_snapshot.py::test_dead_etcd_stops_the_destroy_until_the_stack_opts_out
      - cli/destroy/test_snapshot.py::test_stack_file_opts_out_for_a_program_that_holds_the_topology
      - cli/destroy/test_snapshot.py::test_destroy_that_has_erased_the_quorum_is_resumed_with_its_snapshot
  - text: A snapshot job that stores nothing fails.
    every_run:
      - cli/test_lasting_storage.py::test_snapshot_job_skips_only_what_opts_out
      - cli/test_etcd.py::test_snapshot_in_a_pod_needs_a_location_that_lasts
      - cli/test_pipeline_script.py::test_snapshot_job_without_any_stack_fails
  - text: A pipeline asks for a bucket before a step that needs a snapshot.
    every_run:
      - cli/test_lasting_storage.py::test_adding_pipelines_asks_for_the_bucket
      - components/rollout/test_etcd_backup.py::test_pipeline_asks_for_a_bucket_before_any_change
  - text: A snapshot that cannot be stored stops the step.
    every_run:
      - components/rollout/test_etcd_backup.py::test_snapshot_that_cannot_be_stored_stops_the_update
      - components/rollout/test_upgrade_preflight.py::test_failed_pull_or_snapshot_lets_no_node_upgrade
      - cli/node_commands/test_rejoin.py::test_member_is_not_erased_if_the_snapshot_cannot_be_stored
  - text: An untested version requires a snapshot.
    every_run:
      - components/changes/test_untested_versions.py::test_snapshot_comes_first
  - text: Snapshots are verified and encrypted.
    every_run:
      - lifecycle/snapshots/test_encryption.py::test_incomplete_snapshot_is_neither_stored_nor_read
      - cli/test_etcd.py::test_snapshot_is_encrypted_and_saved_to_the_backup_location
  - text: No snapshot is taken from a corrupt etcd member.
    every_run:
      - lifecycle/snapshots/test_source_member.py::test_no_snapshot_is_taken_from_a_corrupt_member
      - cli/test_etcd.py::test_rejoin_repairs_the_corrupt_member_and_no_other
  - text: After the loss of all etcd data, `up` changes nothing, and names the restore of the newest snapshot.
    every_run:
      - advice/test_total_loss.py::test_restore_of_the_newest_snapshot_is_named_and_works
      - advice/test_total_loss.py::test_one_node_that_may_have_data_is_no_total_loss
      - e2e/test_repairs.py::test_update_stops_after_the_loss_of_etcd_until_the_restore_that_it_names
      - advice/test_total_loss.py::test_one_machine_must_be_booted_if_all_are_deleted
  - text: A restore saves the current data first.
    every_run:
      - cli/etcd_restore/test_current_data.py::test_current_data_is_saved_before_the_first_reset
      - cli/test_etcd.py::test_restore_goes_back_in_time_and_saves_the_current_data
  - text: A bad snapshot or an unreachable member stops a restore first.
    every_run:
      - cli/etcd_restore/test_checks.py::test_copied_database_needs_skip_hash_check
      - cli/etcd_restore/test_checks.py::test_silent_control_plane_must_be_declared_lost
      - cli/etcd_restore/test_lost_members.py::test_file_that_is_missing_or_no_snapshot_erases_nothing
      - cli/etcd_restore/test_checks.py::test_snapshot_for_another_key_needs_its_identity
  - text: A restore rejects another cluster's snapshot.
    every_run:
      - cli/etcd_restore/test_checks.py::test_snapshot_of_another_cluster_erases_nothing
      - cli/etcd_restore/test_checks.py::test_without_the_state_the_cas_come_from_a_configured_control_plane
      - cli/test_etcd_restore.py::test_origin_is_read_from_a_snapshot_and_from_a_copied_database
  - text: A restore erases only what was confirmed.
    every_run:
      - lifecycle/snapshots/test_restore.py::test_restore_destroys_nothing_that_was_not_confirmed
      - cli/etcd_restore/test_checks.py::test_quorum_that_returns_during_the_question_stops_the_restore
  - text: '`export` writes the deployed configs, and a failure leaves no key for Git.'
    every_run:
      - cli/test_export.py::test_pending_changes_are_named_but_not_exported
      - cli/test_export.py::test_unfinished_rotation_is_rejected
      - project/test_git_ignore.py::test_interrupted_write_leaves_no_key_for_git
  - text: The quota of a full etcd can be raised during its alarm.
    every_run:
      - lifecycle/health/test_full_etcd.py::test_reboot_into_a_higher_quota_passes_the_gates_with_the_old_mirror_pods
      - components/rollout/test_etcd_restart.py::test_higher_quota_reaches_every_member_during_an_alarm
  - text: After a restore, clients list their objects again, and each running worker has a Node.
    every_run:
      - cli/etcd_restore/test_run.py::test_deployed_worker_registers_again_although_the_stack_file_lacks_it
      - cli/test_etcd.py::test_restore_goes_back_in_time_and_saves_the_current_data
  - text: An interrupted restore resumes.
    every_run:
      - cli/etcd_restore/test_resuming.py::test_restored_etcd_is_not_erased_again
      - cli/etcd_restore/test_resuming.py::test_restore_that_has_not_started_etcd_uploads_the_snapshot_again
  - text: A rebuild erases nothing, even after a rejected attempt.
    every_run:
      - e2e/test_proxmox.py::test_lost_state_is_rebuilt_and_a_node_that_is_left_out_after_a_rejected_attempt_is_not_erased
      - cli/test_rebuild.py::test_nodes_of_a_rejected_attempt_are_forgotten_and_the_update_may_erase_nothing
      - cli/test_rebuild.py::test_preview_that_erases_a_vm_stops_the_rebuild
      - cli/test_rebuild.py::test_node_that_the_update_would_install_stops_the_rebuild
  - text: A lost state can be rebuilt.
    every_run:
      - e2e/test_proxmox.py::test_lost_state_is_rebuilt_and_a_node_that_is_left_out_after_a_rejected_attempt_is_not_erased
      - cli/test_rebuild.py::test_stack_has_the_secrets_of_the_cluster_until_the_update_has_succeeded
      - components/test_unfinished_state.py::test_rebuild_imports_the_secrets_and_repeats_no_rotation
  - text: A backup replaces a readable state only if you name that backup.
    every_run:
      - engine/recovery/test_recover_state.py::test_backup_replaces_a_readable_state_only_if_it_is_named

Security:
  - text: A support archive has no secret, even if a node's log prints one.
    every_run:
      - canaries/test_support.py::test_no_secret_is_in_the_archive_although_the_logs_print_them
  - text: A secret in the stack file reaches no plan, log, support archive or unencrypted state, whichever key has it.
    every_run:
      - canaries/test_stack_file.py::test_certain_secret_is_found_under_every_key_and_never_shown
      - canaries/test_stack_file.py::test_archive_has_no_token_of_any_key
      - canaries/test_stack_file.py::test_token_in_free_text_reaches_neither_a_plan_nor_the_unencrypted_state
  - text: The credential of `talos-stacks talosctl` and `kubectl` does not outlive the command.
    every_run:
      - cli/test_wrappers.py::test_credential_is_gone_after_sigkill_of_the_whole_group
      - cli/test_wrappers.py::test_commands_that_would_use_another_config_or_store_a_secret_are_rejected
  - text: A pull request previews only allowlisted keys.
    every_run:
      - topology/test_review.py::test_only_the_pinned_keys_need_no_review
      - topology/test_review.py::test_key_without_a_mark_needs_review_also_in_a_marked_section
      - topology/test_review.py::test_changed_or_removed_key_needs_review
      - pipelines/test_take.py::test_all_rejections_are_listed_and_nothing_is_written
  - text: Only its stack files, shared files and patches are used.
    every_run:
      - pipelines/test_take.py::test_only_stack_files_and_patches_are_taken
  - text: Its code never runs with secrets.
    every_run:
      - pipelines/test_shared_review.py::test_python_file_is_neither_added_nor_changed_nor_removed
      - pipelines/test_files.py::test_github_preview_runs_mains_code_and_never_for_a_fork
      - pipelines/test_files.py::test_gitlab_jobs_with_secrets_use_no_untrusted_output
      - pipelines/test_request_code.py::test_gitlab_preview_runs_only_the_code_of_the_default_branch
      - pipelines/test_gitlab.py::test_jobs_with_secrets_run_only_for_trusted_events
  - text: On GitHub, only approved plans that still hold are applied.
    every_run:
      - cli/test_approval.py::test_run_applies_its_own_plans_only_after_a_review_or_if_unattended
      - cli/test_approval.py::test_plans_of_another_origin_are_rejected
      - cli/test_approval.py::test_plans_are_not_applied_twice
      - cli/many_stacks/test_commands.py::test_stages_are_applied_one_by_one_from_the_same_plans
  - text: Every preview starts with the complete list of erasures, and a failed one says that they are unknown.
    every_run:
      - cli/test_erasure_list.py::test_every_format_starts_with_a_vm_that_has_no_step
      - cli/test_erasure_list.py::test_erasures_of_all_stacks_and_failed_stacks_precede_what_can_be_cut
  - text: Neither size nor text shortens or hides that list.
    every_run:
      - cli/test_erasure_list.py::test_comment_is_cut_only_after_the_whole_list
      - cli/test_erasure_list.py::test_users_text_neither_hides_nor_extends_the_list
      - cli/test_pipeline_script.py::test_plans_whose_erasures_exceed_the_summary_cannot_be_approved
  - text: A saved plan erases only what it lists, and its summary shows that list.
    every_run:
      - cli/test_erasure_list.py::test_saved_plan_erases_only_what_it_lists
      - cli/test_erasure_list.py::test_plan_of_an_earlier_release_erases_nothing
      - cli/test_erasure_list.py::test_saved_plan_lists_the_erasures_that_its_summary_shows
      - e2e/test_released_state.py::test_saved_plan_renews_expired_certificates_and_changes_only_the_nodes_that_it_lists
  - text: Only the token's own comments and issues are changed.
    every_run:
      - cli/test_comment.py::test_only_the_tokens_own_comment_is_updated_among_many_others
      - cli/test_comment.py::test_issue_of_another_author_is_neither_updated_nor_closed
  - text: A secret in a Kubernetes image is rejected despite any waiver, and never reaches the state in plaintext.
    every_run:
      - components/resources/test_kubernetes.py::test_secret_in_an_image_is_rejected_with_every_waiver
      - components/resources/test_kubernetes.py::test_image_that_the_config_with_placeholders_lacks_stays_secret
  - text: A pull request cannot read a credential of the program, or put a secret where a check evaluates it.
    every_run:
      - pipelines/test_take_secrets.py::test_every_credential_of_the_program_is_rejected_and_the_checkout_is_restored
      - pipelines/test_take_secrets.py::test_credential_is_rejected_however_it_is_named
      - pipelines/test_take_secrets.py::test_other_secret_needs_review_outside_the_fields_for_secrets
      - machineconfig/test_placeholder.py::test_patch_gets_only_the_secrets_that_it_has_asked_for
  - text: A template cannot branch on a secret or slice it.
    every_run:
      - machineconfig/test_placeholder.py::test_secret_cannot_be_inspected_or_modified
  - text: Templates run no code, and read only `patches/`.
    every_run:
      - machineconfig/templates/test_sandbox.py::test_sandbox_escape_is_rejected_with_line_and_hint
      - machineconfig/templates/test_sandbox.py::test_include_is_limited_to_the_patches_directory
  - text: A new platform URL gets no credential until you confirm it.
    every_run:
      - components/test_platform_trust.py::test_program_stops_before_it_creates_a_provider
      - platforms/test_clients.py::test_no_client_is_built_for_an_unconfirmed_server
      - platforms/test_clients.py::test_update_opens_no_port_until_the_url_is_confirmed
      - test_architecture.py::test_one_function_builds_every_platform_client
  - text: Commands that only read, repair or destroy use the platform's URL in the state.
    every_run:
      - platforms/test_clients.py::test_command_that_does_not_update_logs_in_once_with_the_settings_in_the_state
  - text: A rejected login is not repeated.
    every_run:
      - platforms/test_clients.py::test_no_client_repeats_a_rejected_login
      - lifecycle/servers/test_run.py::test_errors_name_the_fix_and_never_the_password
  - text: An environment variable cannot redirect a refresh or a destruction.
    every_run:
      - engine/test_start_guards.py::test_variable_cannot_redirect_a_provider_in_the_state
  - text: '`--logflow` is rejected.'
    every_run:
      - engine/test_start_guards.py::test_logflow_is_rejected_in_every_spelling_and_on_every_path
  - text: An unverified BMC gets no request.
    every_run:
      - lifecycle/servers/test_run.py::test_unverified_bmc_gets_no_request_and_its_fingerprint_is_shown
  - text: A mirror is used only for a pinned or recorded checksum.
    every_run:
      - engine/test_downloads.py::test_mirror_is_not_asked_until_the_makers_checksums_are_recorded
  - text: A recorded node gets no config on another machine.
    every_run:
      - components/rollout/test_inspection_gates.py::test_other_machine_gets_not_even_a_dry_run_until_it_is_recorded
  - text: An empty passphrase, a plaintext secret and a private key in Git stop a new cluster.
    every_run:
      - components/inputs/test_exposed_secrets.py::test_empty_passphrase_stops_only_a_new_cluster
      - components/inputs/test_exposed_secrets.py::test_deployed_plaintext_value_passes_but_a_new_one_does_not
      - components/inputs/test_exposed_secrets.py::test_imported_secrets_that_git_would_commit_stop_the_first_update
  - text: A private key that Git would commit stops every update, unless the cluster is deployed and HEAD has the key.
    every_run:
      - components/inputs/test_exposed_secrets.py::test_key_anywhere_in_the_repository_stops_an_update_unless_head_has_it
  - text: A copied stack does not use what belongs to the original.
    every_run:
      - components/update/test_new_cluster.py::test_copy_with_the_backup_location_of_the_original_is_rejected
      - topology/test_claims.py::test_each_id_of_a_platform_resource_is_exclusive_or_known_to_be_shareable
  - text: A download with a wrong checksum is never used.
    every_run:
      - engine/test_downloads.py::test_unverified_archive_is_an_error_and_starts_no_build
  - text: A project installs only wheels with known hashes, and asks no index for talos-stacks.
    every_run:
      - cli/test_requirements.py::test_every_source_gets_hashes_and_no_index_is_asked_for_our_name
      - cli/test_requirements.py::test_real_pip_rejects_a_wrong_or_missing_hash_and_a_source_archive
  - text: The installation gets no secret variables.
    every_run:
      - cli/test_requirements.py::test_pip_gets_no_secret_variable
      - pipelines/test_files.py::test_github_jobs_install_in_a_step_without_secrets
      - pipelines/test_files.py::test_operator_installs_in_a_container_without_secrets_and_nothing_in_the_other
  - text: Pulumi does not fill a project's missing `.venv`.
    every_run:
      - engine/test_plugins.py::test_real_language_host_never_gets_to_create_the_projects_environment
  - text: Only verified plugins are downloaded, and the lab downloads none.
    every_run:
      - engine/test_plugins.py::test_every_way_to_run_pulumi_installs_the_plugins_and_stops_its_downloads
      - engine/test_plugins.py::test_plugin_with_a_wrong_checksum_stops_the_command
      - engine/test_plugins.py::test_unverified_copy_is_replaced_once_and_real_pulumi_finds_the_plugin
      - engine/test_plugins.py::test_lab_and_disabled_downloads_fetch_nothing
  - text: A release pins every archive and image, and its key is published.
    every_run:
      - tools/release/test_release.py::test_release_requires_all_pins_and_the_published_key
  - text: '`update` brings these fixes to older projects, and reports those that it cannot make.'
    every_run:
      - cli/test_requirements.py::test_update_gives_a_released_project_the_pipelines_and_the_hashes
      - cli/test_requirements.py::test_edited_and_copied_files_are_reported_until_they_have_the_fixes
  - text: A new node seals no TPM key while Secure Boot is off.
    every_run:
      - components/rollout/test_inspection_gates.py::test_tpm_key_is_not_sealed_on_a_new_machine_while_secure_boot_is_off
  - text: A node keeps the installer of its Talos platform.
    every_run:
      - components/changes/test_pinned_images.py::test_talos_platform_of_deployed_nodes_cannot_change
  - text: Without `installDisk`, no disk is erased.
    every_run:
      - lifecycle/inspection/test_fit.py::test_node_without_install_disk_must_run_from_a_disk
  - text: A new node with `secureBoot` must report it as on.
    every_run:
      - components/rollout/test_inspection_gates.py::test_secure_boot_is_required_of_a_new_node_but_not_of_a_running_or_rejoining_one
  - text: Each Talos role has the documented rights.
    every_run:
      - contract/test_roles.py::test_role_table_matches_real_talos
      - contract/test_roles.py::test_manifests_show_the_bootstrap_token_only_up_to_talos_1_14
  - text: A removed group cannot log in.
    every_run:
      - lifecycle/talos_access/test_resource.py::test_removed_groups_lose_access_despite_manual_edits
      - e2e/test_kubeadm_migration.py::test_update_ends_the_login_of_a_removed_group_and_syncs_only_its_own_objects
  - text: An impostor gets no configured node's config.
    every_run:
      - components/rollout/test_inspection_gates.py::test_machine_at_a_configured_nodes_address_gets_no_dry_run
      - components/relay/test_server.py::test_impostor_gets_the_config_only_without_the_relay
  - text: An impostor cannot supply the kubeconfig.
    every_run:
      - components/relay/test_server.py::test_impostor_cannot_provide_the_kubeconfig
  - text: Output, process arguments and the state have no plaintext secret.
    every_run:
      - e2e/test_proxmox.py::test_state_logs_and_output_have_no_plaintext_secret
      - components/update/test_unfinished_update.py::test_state_has_the_targets_from_the_beginning_until_the_nodes_are_checked
      - canaries/test_state.py::test_update_stores_the_configs_that_it_will_apply_encrypted
      - cli/test_update_log.py::test_log_and_output_have_no_secret_and_no_private_key
      - canaries/test_state.py::test_new_cluster_stores_its_secrets_encrypted
  - text: Even without masking, no output shows a secret from a patch, or depends on its value.
    every_run:
      - canaries/test_fields.py::test_no_output_shows_a_secret_or_depends_on_it
  - text: Output masks the secrets that a process knows, in each encoding.
    every_run:
      - core/test_masking.py::test_secret_is_masked_in_each_encoding
      - core/test_masking.py::test_any_write_of_a_command_is_masked_unless_it_opts_out
      - core/test_masking.py::test_program_masks_a_config_secret_that_it_does_not_use
      - core/test_masking.py::test_provider_masks_its_credentials_in_errors
      - cli/test_masked_commands.py::test_preview_masks_a_secret_that_a_provider_has_quoted
  - text: '`diff` and `explain` hide the Secrets in inline manifests.'
    every_run:
      - cli/test_masked_commands.py::test_secret_object_in_an_inline_manifest_is_hidden
  - text: Git ignores the credentials that a command writes.
    every_run:
      - cli/test_access.py::test_output_file_cannot_be_committed
      - cli/test_export.py::test_files_with_secrets_cannot_be_committed
      - project/test_git_ignore.py::test_tracked_path_is_rejected
  - text: '`up` masks secrets after a failed or skipped preview too.'
    every_run:
      - cli/test_masked_commands.py::test_up_knows_the_secrets_after_a_failed_or_skipped_preview
      - cli/test_pulumi_starts.py::test_any_message_of_a_preview_is_masked_after_one_decryption
  - text: A diff hides secrets, and shows only the public fields of a running node.
    every_run:
      - cli/test_diff_secrets.py::test_changed_secret_stays_hidden
      - cli/test_diff_secrets.py::test_secret_from_a_removed_patch_stays_hidden
      - cli/test_diff_secrets.py::test_secret_used_as_key_or_name_stays_hidden
      - cli/test_diff_secrets.py::test_free_text_that_no_patch_sets_is_not_shown
  - text: The snapshot bucket never gets the secret key.
    every_run:
      - lifecycle/snapshots/test_storage.py::test_bucket_stores_the_file_under_its_prefix
  - text: Rendering a template ends.
    every_run:
      - machineconfig/templates/test_sandbox.py::test_step_limit_is_reported_once_for_all_nodes
  - text: Patches and manifests that are too large together are rejected before they are read.
    every_run:
      - machineconfig/test_total_size.py::test_files_of_one_node_are_rejected_without_being_read
      - machineconfig/test_total_size.py::test_templates_stop_growing_at_the_limit
  - text: Scaleway's `nocloud` image gets user data with which it reaches maintenance mode.
    every_run:
      - components/platforms/test_scaleway_user_data.py::test_nocloud_image_gets_user_data_that_is_valid_for_both_images
  - text: An import prints no encrypted value.
    every_run:
      - migration/talos/test_round_trip.py::test_encrypted_configs_are_decrypted_and_their_values_stay_secret
      - migration/talos/test_topf.py::test_protected_value_is_not_written
      - migration/talos/test_encrypted_values.py::test_encrypted_values_become_secrets_wherever_they_appear
  - text: The secrets of an imported Pulumi state stay secret.
    every_run:
      - migration/talos/test_pulumi.py::test_secrets_of_the_state_stay_secret
  - text: The Secrets of charts and folders are in no machine config.
    every_run:
      - machineconfig/test_manifests.py::test_secrets_of_folders_and_charts_are_in_no_machine_config
  - text: An interrupted rotation resumes.
    every_run:
      - lifecycle/rotation/test_rotation.py::test_interrupted_rotation_of_all_secrets_resumes
      - lifecycle/rotation/test_etcd_ca.py::test_rotation_that_is_killed_after_every_apply_resumes
      - e2e/test_repairs.py::test_killed_rotation_of_all_secrets_resumes_with_the_same_new_ones_and_exposes_none
  - text: A rotation does not begin if a node would stop it.
    every_run:
      - components/rollout/test_rotation_preflight.py::test_rotation_does_not_begin_if_a_node_would_stop_it
      - e2e/test_repairs.py::test_dead_nodes_keep_a_rotation_from_beginning_and_are_replaced_or_retired
  - text: An unreachable node stops a rotation while both CAs work.
    every_run:
      - lifecycle/rotation/test_rotation.py::test_dead_node_blocks_rotation_unless_it_is_being_removed
  - text: An expired client certificate does not lock you out.
    every_run:
      - components/state/test_cert_renewal.py::test_rotated_client_certificates_are_renewed_everywhere_in_the_state
      - components/state/test_cert_renewal.py::test_kubeconfig_certificate_is_renewed_with_the_deployed_ca
      - cli/test_state.py::test_expiring_certificate_is_replaced_with_one_for_an_hour
      - components/state/test_cert_renewal.py::test_cluster_gives_pulumi_the_renewal_as_its_state_migration
      - e2e/test_upgrade.py::test_expired_client_certificates_are_renewed_without_changing_a_node
  - text: A new Scaleway Instance boots `nocloud`, and an existing one keeps its image and installer.
    every_run:
      - components/platforms/test_scaleway_images.py::test_existing_instances_keep_their_platform_beside_a_new_one
      - compatibility/test_released_states.py::test_stored_stack_has_only_the_known_changes
  - text: On Scaleway, the port for `kubectl` can stay open while the Talos API is closed.
    every_run:
      - engine/ports/test_kubectl_port.py::test_only_an_update_follows_the_stack_file
  - text: On OpenStack, no update reuses the download of another.
    every_run:
      - components/platforms/test_boot_images.py::test_each_update_downloads_into_a_new_folder_and_deletes_it
  - text: A Scaleway Instance is created in its node's zone, and is never replaced for a zone.
    every_run:
      - components/platforms/test_scaleway_zones.py::test_everything_zonal_is_created_in_its_nodes_zone
      - components/platforms/test_scaleway_zones.py::test_existing_instance_stays_with_a_warning_and_moves_as_that_says
  - text: On OpenStack, a stack cannot drop a gateway that still forwards to its nodes.
    every_run:
      - components/platforms/test_openstack.py::test_gateway_is_dropped_only_after_its_forwards_are_closed
  - text: On OpenStack, no port forward to a node in maintenance mode outlasts an update.
    every_run:
      - engine/ports/test_openstack_gateway.py::test_only_forwards_to_configured_nodes_outlast_an_update
  - text: With a `firewall`, a Scaleway node in maintenance mode admits only the stack's addresses, also after a reset. No Instance reboots for that.
    every_run:
      - components/platforms/test_scaleway_user_data.py::test_new_instance_admits_only_the_named_addresses_from_its_first_boot
      - components/platforms/test_scaleway_user_data.py::test_user_data_follows_the_firewall_without_a_reboot_or_replacement
      - engine/ports/test_scaleway_gateway.py::test_forward_to_a_reset_node_is_closed
  - text: A predicted failure stops the update that introduces it, but no update of a cluster that has it, and no revert.
    every_run:
      - state/test_known_findings.py::test_mistake_is_an_error_until_it_is_deployed_or_waived
      - state/test_known_findings.py::test_revert_of_a_fix_passes
      - components/test_deployed_cluster.py::test_predicted_failure_stops_only_the_update_that_introduces_it
  - text: The stack that `new` writes has no warning.
    every_run:
      - cli/test_new.py::test_every_variant_has_no_warning_and_says_where_pods_run
      - cli/test_new_guides.py::test_program_has_no_warning
  - text: The first public address or port forward of a stack needs a `firewall`.
    every_run:
      - components/platforms/test_first_exposure.py::test_first_exposure_is_an_error_until_it_is_deployed
  - text: A new Scaleway stack with port forwards needs a `firewall`, and an existing one gets a warning.
    every_run:
      - components/platforms/test_scaleway_user_data.py::test_forwards_without_a_firewall_stop_a_new_stack_and_warn_in_an_existing_one
  - text: On Scaleway, no port forward to a node in maintenance mode outlasts an update.
    every_run:
      - engine/ports/test_scaleway_gateway.py::test_only_forwards_to_configured_nodes_outlast_an_update
  - text: Scaleway's gateway ports close after a failed update.
    every_run:
      - engine/ports/test_port_forwards.py::test_ports_are_closed_however_pulumi_exits
      - e2e/test_scaleway.py::test_ports_are_closed_after_a_failed_update

# Each text quotes the README's section "Why talos-stacks", and all words of that section must be quoted.
The README's promises:
  - text: Errors come before changes. A preview reports all errors at once, each with its location and a fix
    every_run:
      - cli/test_check.py::test_all_stack_file_errors_are_reported_and_then_all_patch_errors
      - components/test_library.py::test_constructor_raises_all_errors_before_registering
      - e2e/test_proxmox.py::test_deleted_entry_of_a_node_is_rejected_and_erases_nothing
  - text: '`up` shows which nodes will reboot or be erased'
    every_run:
      - e2e/test_tutorial.py::test_tutorial_works_as_written
      - cli/test_up.py::test_plan_ends_with_what_the_state_has_of_each_erased_machine_and_disk
  - text: Updates preserve etcd quorum. Control plane nodes change one at a time, behind health gates.
    every_run:
      - lifecycle/health/test_quorum.py::test_check_matches_model_and_never_violates_invariants
      - components/rollout/test_hooks.py::test_control_planes_change_one_at_a_time
      - components/rollout/test_faults.py::test_fault_stops_the_path_before_it_changes_the_node
      - e2e/test_upgrade.py::test_minor_upgrades_and_a_config_take_one_outage_for_each_node_across_a_time_limit
  - text: Before it drains a node, an update waits until Rook-Ceph, Longhorn or CloudNativePG is healthy
    every_run:
      - lifecycle/node/test_health_checks.py::test_upgrade_ends_only_after_the_rebuild
      - e2e/test_upgrade.py::test_minor_upgrades_and_a_config_take_one_outage_for_each_node_across_a_time_limit
      - engine/plugin/test_health_checks.py::test_failing_check_stops_the_step_before_it_changes_a_worker
  - text: If you interrupt an update, the next one resumes it
    every_run:
      - e2e/test_tutorial.py::test_tutorial_works_as_written
      - e2e/test_proxmox.py::test_first_update_that_was_killed_after_the_bootstrap_resumes_without_a_second_one
      - lifecycle/talos_upgrade/test_guards.py::test_interrupted_upgrade_resumes_without_repeating_a_step
      - e2e/test_tutorial.py::test_update_keeps_others_out_and_is_finished_after_a_cancellation_and_a_kill
  - text: A rollout stops when an application does not come back, and repeating it takes no further node down.
    every_run:
      - components/rollout/test_workload_check.py::test_path_stops_at_the_first_node_and_so_does_its_repetition
      - components/rollout/test_workload_check.py::test_repeated_update_without_a_step_fails_while_the_application_is_down
      - lifecycle/workload/test_recovery_gate.py::test_pod_that_is_only_reported_as_ready_does_not_count
      - lifecycle/workload/test_erased_workloads.py::test_retirement_stops_after_the_first_node_and_so_does_its_repetition
      - lifecycle/workload/test_restarted_workloads.py::test_kubelet_upgrade_stops_and_its_revert_begins_with_the_damaged_node
      - components/rollout/test_documented_summaries.py::test_update_stops_at_a_pod_that_cannot_be_scheduled_again
  - text: 'Day-2 operations are included: upgrades'
    every_run:
      - e2e/test_proxmox.py::test_one_update_migrates_and_resizes_vms_and_upgrades_talos_and_kubernetes_with_one_drain_each
      - lifecycle/kubernetes_upgrade/test_run.py::test_each_component_changes_once_control_planes_first
      - e2e/test_kubeadm_migration.py::test_api_stays_available_in_a_kubernetes_upgrade
  - text: new addresses
    every_run:
      - components/rollout/test_moved_members.py::test_member_that_misses_thousands_of_writes_catches_up_in_its_move_or_in_the_next_update
      - components/rollout/test_faults.py::test_started_move_finishes_while_another_worker_is_down
      - components/rollout/test_address_moves.py::test_interrupted_move_resumes_with_one_reboot
  - text: VM migrations
    every_run:
      - e2e/test_proxmox.py::test_one_update_migrates_and_resizes_vms_and_upgrades_talos_and_kubernetes_with_one_drain_each
      - components/platforms/test_proxmox_migrations.py::test_changed_host_migrates_live_once_and_ha_then_has_the_last_word
      - cli/test_up_proxmox.py::test_preview_and_update_get_the_nodes_to_migrate
  - text: CA rotation
    every_run:
      - lifecycle/rotation/test_rotation.py::test_interrupted_rotation_of_all_secrets_resumes
      - e2e/test_repairs.py::test_killed_rotation_of_all_secrets_resumes_with_the_same_new_ones_and_exposes_none
  - text: etcd restores
    every_run:
      - cli/etcd_restore/test_resuming.py::test_restore_that_has_not_started_etcd_uploads_the_snapshot_again
      - cli/test_etcd.py::test_restore_goes_back_in_time_and_saves_the_current_data
      - e2e/test_repairs.py::test_update_stops_after_the_loss_of_etcd_until_the_restore_that_it_names
  - text: for one cluster or many
    every_run:
      - cli/many_stacks/test_commands.py::test_all_plans_are_shown_and_confirmed_once
      - cli/many_stacks/test_commands.py::test_first_failure_stops_even_unrelated_stacks
      - cli/many_stacks/test_commands.py::test_unhealthy_stack_gets_its_repair_but_holds_back_the_next
  - text: Existing clusters can be taken over. Import a Talos cluster without changing it
    every_run:
      - e2e/test_proxmox.py::test_import_into_another_stack_changes_no_node
      - components/rollout/test_import_gate.py::test_other_config_on_any_node_stops_the_import
      - components/rollout/test_import_gate.py::test_nodes_that_match_the_stack_pass_unchanged
  - text: migrate a kubeadm cluster in place
    every_run:
      - components/rollout/test_migration_order.py::test_each_node_joins_before_the_node_it_replaces_is_removed
      - lifecycle/kubeadm_removal/test_precautions.py::test_control_plane_is_drained_and_off_before_it_leaves_etcd
      - e2e/test_kubeadm_migration.py::test_killed_migration_keeps_every_object_and_a_pod_of_the_application
  - text: Changes can be rehearsed. `talos-stacks rehearse` deploys your last Git commit on simulated machines, and then applies your uncommitted changes. It writes a report such as this one
    every_run:
      - simulator/rehearsal/test_base.py::test_missing_base_has_a_reason
      - e2e/test_tutorial.py::test_tutorial_works_as_written
      - simulator/simulation/test_base_revision.py::test_broken_base_fails_and_target_none_skips_it
      - simulator/rehearsal/test_base.py::test_base_has_committed_files_and_leaves_the_repository_alone
