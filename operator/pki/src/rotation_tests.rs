use super::*;
use crate::testing::{DAY, at};
use crate::{CertificateUse, check};

const LIFE: Duration = Duration::from_secs(300 * 86_400);
const OVERLAP: Duration = Duration::from_secs(86_400);

fn desired(seconds: i64) -> AuthorityRotation {
    AuthorityRotation {
        name: "a client CA".into(),
        life: LIFE,
        requested: None,
        overlap: OVERLAP,
        probe: Leaf::client("root", Duration::from_secs(90 * 86_400)),
        all_trust_next: false,
        all_show_next: false,
        now: at(seconds),
    }
}

fn with_request(seconds: i64, trust: bool, show: bool) -> AuthorityRotation {
    AuthorityRotation {
        requested: Some("now".into()),
        all_trust_next: trust,
        all_show_next: show,
        ..desired(seconds)
    }
}

/// Writes the authority to a Secret and reads it again, as another instance of the operator would.
fn stored_and_read(stored: StoredAuthority) -> StoredAuthority {
    StoredAuthority::from_data(&stored.to_data()).unwrap()
}

fn step(stored: &StoredAuthority, desired: &AuthorityRotation) -> StoredAuthority {
    let next = advance(stored, desired).unwrap().expect("a step is due");
    stored_and_read(next)
}

fn at_rest(stored: &StoredAuthority, desired: &AuthorityRotation) -> bool {
    advance(stored, desired).unwrap().is_none()
}

fn trusts(bundle: &str, leaf: &Pair, now: Timestamp) -> bool {
    check(leaf, bundle, &CertificateUse::Client, now).is_ok()
}

#[test]
fn rotation_waits_at_each_step() {
    let first = first_authority(&desired(0)).unwrap();
    assert!(at_rest(&first, &desired(0)));
    let bundled = step(&first, &with_request(10, true, true));
    assert_eq!(
        (bundled.step, &bundled.signing),
        (RotationStep::Bundled, &first.signing)
    );
    assert!(
        at_rest(&bundled, &with_request(11, true, true)),
        "applications have time to load the new CA"
    );
    assert!(
        at_rest(&bundled, &with_request(10 * DAY, false, true)),
        "a member does not trust it yet"
    );
    let signed = step(&bundled, &with_request(2 * DAY, true, false));
    assert_eq!(
        (signed.step, Some(&signed.signing)),
        (RotationStep::Signed, bundled.next.as_ref())
    );
    assert!(
        at_rest(&signed, &with_request(2 * DAY + 1, true, true)),
        "applications have time to load the new CA"
    );
    assert!(
        at_rest(&signed, &with_request(20 * DAY, true, false)),
        "a member still presents the old certificate"
    );
    let done = step(&signed, &with_request(4 * DAY, true, true));
    assert_eq!(
        (done.step, &done.bundle),
        (RotationStep::Steady, &signed.signing.certificate)
    );
    assert!(
        at_rest(&done, &with_request(5 * DAY, true, true)),
        "the same request is not executed twice"
    );
}

/// Members load their files at different times: each may have the bundle and the certificate of this step or of the
/// previous one.
#[test]
fn members_one_rotation_step_apart_trust_each_other() {
    let leaf = desired(0).probe;
    let mut states = vec![first_authority(&desired(0)).unwrap()];
    for (seconds, trust, show) in [(10, false, false), (2 * DAY, true, false), (4 * DAY, true, true)] {
        states.push(step(states.last().unwrap(), &with_request(seconds, trust, show)));
    }
    let leaves: Vec<_> = states
        .iter()
        .map(|s| issue(&s.signing, &leaf, at(0)).unwrap())
        .collect();
    for (before, after) in (0..3).map(|step| (step, step + 1)) {
        // A step is taken only after all members have loaded the files of the previous one, so that only neighbouring
        // steps have to be compatible. The transitions from Bundled to Signed and from Signed to the end wait for all
        // members. The first step does not wait, but it changes no certificate.
        for (bundle, shown) in [(before, after), (after, before), (before, before), (after, after)] {
            assert!(
                trusts(&states[bundle].bundle, &leaves[shown], at(4 * DAY)),
                "{bundle} {shown}"
            );
        }
    }
}

/// The operator is stopped after any write and another instance continues from the stored state. It must reach the same
/// result without repeating finished steps.
#[test]
fn rotation_resumes_after_a_crash_at_any_step() {
    let first = first_authority(&desired(0)).unwrap();
    let mut stored = first.clone();
    for pass in 0..40 {
        let now = with_request(pass * DAY, true, true);
        let once = advance(&stored, &now).unwrap();
        let again = advance(&stored, &now).unwrap();
        let steps = |s: &Option<StoredAuthority>| s.as_ref().map(|s| (s.step, s.since, s.rotation.clone()));
        assert_eq!(steps(&once), steps(&again), "a step depends only on the stored state");
        // The operator crashed between the two writes of this step.
        stored = again.map_or(stored, stored_and_read);
    }
    assert_eq!(stored.step, RotationStep::Steady);
    assert_ne!(stored.signing, first.signing);
    assert_eq!(stored.bundle, stored.signing.certificate);
}

#[test]
fn authority_is_rotated_after_two_thirds_of_its_lifetime() {
    let first = first_authority(&desired(0)).unwrap();
    assert!(at_rest(&first, &desired(199 * DAY)));
    assert_eq!(step(&first, &desired(200 * DAY)).step, RotationStep::Bundled);
}

#[test]
fn short_lived_authority_shortens_the_wait_for_members() {
    let short = |seconds| AuthorityRotation {
        life: Duration::from_secs(2 * 86_400),
        ..with_request(seconds, true, true)
    };
    let first = first_authority(&AuthorityRotation {
        requested: None,
        ..short(0)
    })
    .unwrap();
    let bundled = step(&first, &short(DAY));
    assert_eq!(step(&bundled, &short(DAY + DAY / 4)).step, RotationStep::Signed);
}

#[test]
fn rotation_does_not_wait_once_the_old_authority_has_expired() {
    let first = first_authority(&desired(0)).unwrap();
    let bundled = step(&first, &with_request(1, false, false));
    assert_eq!(
        step(&bundled, &with_request(301 * DAY, false, false)).step,
        RotationStep::Signed
    );
}

#[test]
fn lost_authority_is_replaced_without_breaking_trust() {
    let first = first_authority(&desired(0)).unwrap();
    let leaf = issue(&first.signing, &desired(0).probe, at(0)).unwrap();
    let mut lost = first;
    lost.signing.key.clear();
    let after = step(&lost, &desired(5));
    assert_eq!((after.step, after.signing.key.as_str()), (RotationStep::Bundled, ""));
    assert!(
        is_issued_by(&leaf, &after.signing, at(5)),
        "its certificates remain trusted"
    );
    assert!(trusts(&after.bundle, &leaf, at(5)) && trusts(&after.bundle, after.probe.as_ref().unwrap(), at(5)));
    let trusted = AuthorityRotation {
        all_trust_next: true,
        all_show_next: true,
        ..desired(2 * DAY)
    };
    let signed = step(&after, &trusted);
    assert_eq!(signed.step, RotationStep::Signed);
    assert!(trusts(&signed.bundle, &leaf, at(2 * DAY)));
}

#[test]
fn authority_removed_from_a_bundle_is_added_again() {
    let first = first_authority(&desired(0)).unwrap();
    let bundled = step(&first, &with_request(1, false, false));
    for bundle in ["", "rubbish", &first.bundle, &bundled.next.clone().unwrap().certificate] {
        let broken = StoredAuthority {
            bundle: bundle.into(),
            ..bundled.clone()
        };
        let complete_bundle = step(&broken, &with_request(2, false, false));
        assert!(trusts(
            &complete_bundle.bundle,
            complete_bundle.probe.as_ref().unwrap(),
            at(2)
        ));
        assert!(trusts(
            &complete_bundle.bundle,
            &issue(&complete_bundle.signing, &desired(0).probe, at(2)).unwrap(),
            at(2)
        ));
    }
}

#[test]
fn lost_next_authority_and_old_probe_are_recreated() {
    let bundled = step(&first_authority(&desired(0)).unwrap(), &with_request(1, false, false));
    let without = StoredAuthority {
        next: None,
        ..bundled.clone()
    };
    assert!(step(&without, &with_request(2, true, true)).next.is_some());
    let later = step(&bundled, &with_request(91 * DAY, false, false));
    assert_ne!(later.probe, bundled.probe);
    assert_eq!(later.next, bundled.next);
}

#[test]
fn rotation_requested_during_another_follows_it() {
    let bundled = step(&first_authority(&desired(0)).unwrap(), &with_request(1, false, false));
    let other = |seconds| AuthorityRotation {
        requested: Some("again".into()),
        ..with_request(seconds, true, true)
    };
    let signed = step(&bundled, &other(2 * DAY));
    let done = step(&signed, &other(4 * DAY));
    assert_eq!(step(&done, &other(4 * DAY)).rotation.as_deref(), Some("again"));
}
