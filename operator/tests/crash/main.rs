//! Crash tests: the operator is killed at each of its writes and another instance takes over. It must reach the same
//! final state without violating an invariant. Each row of [`scenarios`] is a test: an initial state, a disturbance and
//! an expected final state.

mod access;
mod backups;
mod bootstrap;
mod changes;
mod expectations;
mod external;
mod false_alarms;
mod first_start;
mod growth;
mod load;
mod losses;
mod mishaps;
mod neighbours;
mod old_requests;
mod preparation;
mod released;
mod restarts;
mod restores;
mod retired_volumes;
mod rights;
mod roll_backs;
mod rollback_requests;
mod rollouts;
mod runner;
mod secrets;
mod security;
mod session;
mod stale_disks;
mod trust;
mod upkeep;

use futures::FutureExt;
use futures::future::BoxFuture;
use taffrail_world as world;
use world::{Scenario, run};

macro_rules! scenarios {
    ($($promise:ident = $scenario:path;)*) => {
        mod crash_scenarios {
            use super::*;

            $(#[test]
            #[ignore = "slow"]
            fn $promise() {
                run(async { runner::run_scenario($scenario().await).await });
            })*
        }

        fn all() -> Vec<BoxFuture<'static, Scenario>> {
            vec![$($scenario().boxed()),*]
        }
    };
}

scenarios! {
    three_members_are_created = growth::three_of_nothing;
    one_member_becomes_three = growth::one_to_three;
    five_members_become_three = growth::five_to_three;
    three_members_become_one = growth::three_to_one;
    hibernation_stops_members_and_keeps_their_data = growth::to_sleep;
    hibernated_cluster_resumes_with_its_data = growth::awake_again;
    replicas_can_change_while_scaling = growth::back_half_way;
    deleting_a_cluster_removes_pods_and_keeps_data = growth::deleted;

    member_with_a_deleted_volume_claim_is_replaced = losses::volume;
    member_on_a_lost_node_is_replaced = losses::node;
    member_on_a_returning_node_is_kept = losses::node_for_a_while;
    member_with_unreadable_data_is_replaced = losses::unreadable;
    member_with_a_corrupt_alarm_is_replaced = losses::corrupt_alarm;
    copies_with_member_labels_are_left_alone = losses::look_alikes;
    requested_replacement_is_executed = losses::replacement;
    lost_quorum_is_recovered_on_request = losses::quorum_by_hand;
    lost_quorum_is_recovered_automatically_if_declared = losses::quorum_automatically;

    change_waits_while_no_member_is_reachable = false_alarms::changed_while_cut_off;
    operator_upgrade_waits_while_no_member_is_reachable = false_alarms::upgraded_while_cut_off;
    quorum_is_not_recovered_while_members_are_ready = false_alarms::recovery_while_cut_off;
    waiting_change_is_applied_once_members_are_reachable = false_alarms::reached_again;
    evicted_member_serves_clients_without_the_operator = false_alarms::evicted_while_cut_off;
    member_without_a_pod_during_a_pause_is_kept = false_alarms::paused;
    member_is_kept_if_the_operator_was_away = false_alarms::operator_away;
    slow_new_member_is_not_replaced = false_alarms::slow_to_join;
    past_restarts_do_not_cause_a_replacement = false_alarms::restarted_now_and_then;
    busy_leader_is_still_restarted_last = false_alarms::busy_leader;
    members_with_deleted_claims_are_replaced_one_by_one = false_alarms::all_claims_deleted;
    deleted_member_objects_are_recreated = false_alarms::all_records_deleted;
    member_with_minority_data_is_replaced = false_alarms::differing_data;
    corrupt_alarm_is_kept_without_a_majority = false_alarms::undecided_data;
    foreign_pod_is_reported_and_left_alone = false_alarms::foreign_pod;
    recreated_cluster_does_not_start_empty = false_alarms::made_again;
    recreated_cluster_adopts_its_volumes = false_alarms::made_again_with_its_volumes;
    recreated_cluster_starts_empty_on_request = false_alarms::made_again_and_empty;
    orphaned_members_are_adopted = false_alarms::orphaned_and_made_again;
    namespace_restored_by_a_backup_tool_works = false_alarms::namespace_restored;
    recovery_can_be_cancelled = false_alarms::recovery_cancelled;
    recovery_skips_the_copy_on_request = false_alarms::recovery_without_copy;

    members_are_updated_one_at_a_time = changes::option;
    new_storage_class_replaces_all_members = changes::storage_class;
    volumes_are_expanded = changes::size;
    upgrade_is_rolled_out_member_by_member = changes::upgrade;
    downgrade_is_rolled_out_member_by_member = changes::downgrade;
    backup_precedes_an_upgrade = changes::upgrade_after_backup;
    upgrade_waits_for_its_backup = changes::upgrade_without_backup;

    members_with_certificates_are_created = security::certificates;
    authorities_are_rotated_without_downtime = security::rotation;
    source_of_certificates_can_be_changed = trust::provided_secrets;
    client_tls_can_be_enabled_later = security::clients_to_tls;
    peer_tls_can_be_enabled_later = security::peers_to_tls;
    root_password_is_set = security::password;
    root_password_is_changed = security::another_password;

    backup_is_made_once = backups::made;
    backup_is_verified = backups::verified;
    failed_backup_is_reported_after_all_attempts = backups::failed;
    permanent_failure_is_not_retried = backups::permanent;
    backup_waits_for_its_cluster = backups::early;
    backup_waits_for_its_secret = backups::secured;
    schedule_creates_and_prunes_backups = backups::scheduled;
    suspended_schedule_creates_nothing = backups::suspended;
    invalid_schedule_creates_nothing = backups::nonsense;
    backups_remain_after_their_schedule_is_deleted = backups::schedule_deleted;
    changes_are_recorded_while_the_schedule_says_so = backups::recorded;

    cluster_is_restored_from_a_backup = restores::from_a_backup;
    cluster_is_restored_from_the_store_alone = restores::from_a_folder;
    schedule_without_etcdbackups_is_restored_from_its_store = restores::from_the_store_of_a_schedule;
    recreated_backup_finds_its_stored_result = restores::from_a_recreated_backup;
    restore_waits_for_its_backup = restores::of_a_schedule;
    restore_stops_after_a_permanent_failure = restores::failing;
    external_etcd_is_backed_up_and_verified = external::backed_up;
    rollback_finds_its_backup_in_the_store = restores::rolled_back_from_the_store;
    restore_waits_for_its_store = restores::store_away;
    changed_spec_restarts_a_failed_restore = restores::given_up_and_changed;
    restored_cluster_is_not_restored_again = restores::once;
    outside_cluster_is_taken_over = restores::adopted;
    running_cluster_is_rolled_back_and_old_volumes_are_kept = restores::rolled_back;
    repeated_roll_back_request_is_ignored = restores::asked_again;
    cluster_without_quorum_is_rolled_back = restores::rolled_back_from_ruins;
    roll_back_keeps_the_declared_password = restores::rolled_back_with_a_password;
    roll_back_without_a_backup_stops_no_member = restores::refused;
    roll_back_to_a_damaged_backup_stops_no_member = restores::damaged;

    members_are_defragmented_one_at_a_time_as_followers = upkeep::by_hand;
    single_member_is_defragmented = upkeep::of_one;
    defragmentation_waits_for_the_replacement_of_a_member = upkeep::after_repair;
    policy_creates_defragmentations_and_deletes_old_ones = upkeep::by_policy;
    space_is_reclaimed_when_the_quota_is_reached = upkeep::no_space;
    data_larger_than_the_quota_are_kept_and_reported = upkeep::too_much;

    user_and_role_are_created = access::declared;
    user_waits_for_its_role = access::without_its_role;
    role_is_granted_once_it_exists = access::with_its_role;
    permissions_are_changed = access::changed;
    changed_secret_changes_the_password = access::another_password;
    rewritten_secret_does_not_change_the_password = access::same_password;
    user_and_role_are_removed_with_their_objects = access::deleted;
    retained_user_is_no_longer_managed = access::retained;
    manual_changes_are_reverted = access::drifted;
    undeclared_user_is_left_alone = access::foreign;
    undeclared_user_is_adopted_on_request = access::adopted;
    older_of_two_objects_manages_the_name = access::rivals;
    user_of_an_earlier_era_is_recreated_after_a_restore = access::another_era;
}

/// The quick variant of the ignored tests above.
#[test]
fn a_sample_of_the_scenarios_survives_a_crash() {
    run(async {
        for scenario in all().into_iter().step_by(12) {
            let scenario = scenario.await;
            world::with_crashes(&scenario, &runner::production(), 1, scenario.name.len()).await;
        }
    });
}
