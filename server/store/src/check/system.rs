//! Checks the rows of `system`: each has a known kind and the format of that kind, and all roles of users exist.

use super::CheckReport;
use crate::pinned::Pinned;
use crate::schema::head::Head;
use crate::schema::{
    alarm, attachment, attributes, auth, chunk, cleaned, complete, damaged, installed, lease, membership, state, tag,
};
use crate::{ROOT, StoreFailure, View};

const SYSTEM: &str = "system";

pub(super) fn check(pinned: &Pinned, view: &View, report: &mut CheckReport) -> Result<(), StoreFailure> {
    for row in pinned.snapshot.iter(&pinned.engine.system) {
        let (key, value) = row?;
        report.system_rows += 1;
        if let Err(why) = parse(&key, value, report) {
            report.damage(SYSTEM, &key, why.to_string());
        }
    }
    roles(view, report);
    Ok(())
}

fn parse(key: &[u8], value: bytes::Bytes, report: &mut CheckReport) -> Result<(), StoreFailure> {
    match *key.first().ok_or_else(|| damaged("system key", "it is empty"))? {
        tag::STATE => state::StateRow::parse(&value).map(drop),
        tag::CHUNK => chunk::parse_key(key).and_then(|_| chunk::parse_value(&value)).map(drop),
        tag::COMPLETE => complete::parse(&value).map(drop),
        tag::LEASE => lease::parse(key, &value).map(drop),
        tag::ATTACHMENT => attachment::parse_key(key).map(drop),
        tag::ALARM => alarm::parse_key(key).map(drop),
        tag::ATTRIBUTES => attributes::parse(key, value).map(drop),
        tag::VERSION => attributes::parse_version(value).map(drop),
        tag::DOWNGRADE => attributes::parse_downgrade(value).map(drop),
        tag::USER => {
            report.users += 1;
            auth::parse_user(key, value).map(drop)
        }
        tag::ROLE => {
            report.roles += 1;
            auth::parse_role(key, value).map(drop)
        }
        tag::AUTH => auth::parse_state(&value).map(drop),
        tag::MEMBERSHIP => membership::parse(&value).map(drop),
        tag::CLEANED => cleaned::parse(&value).map(drop),
        tag::INSTALLED => installed::parse(&value).map(drop),
        other => Err(damaged("system key", &format!("kind {other:#x} is not known"))),
    }
}

/// Deleting a role also revokes it from its users, so every role that a user holds must exist. `root` may be granted
/// without being created.
fn roles(view: &View, report: &mut CheckReport) {
    let auth = view.auth();
    for user in auth.users() {
        for role in &user.roles {
            if role != ROOT && !auth.roles().any(|known| known.name == role.as_bytes()) {
                let why = format!("the user has the role {role:?}, which does not exist");
                report.damage(SYSTEM, &auth::user_key(&user.name), why);
            }
        }
    }
}

pub(super) fn check_leases(pinned: &Pinned, view: &View, report: &mut CheckReport) -> Result<(), StoreFailure> {
    let system = &pinned.engine.system;
    report.leases = pinned.snapshot.prefix(system, lease::PREFIX).count() as u64;
    for row in pinned.snapshot.prefix(system, [tag::ATTACHMENT]) {
        let (row_key, _) = row?;
        report.attached_keys += 1;
        // The check of `system` has already reported rows that cannot be parsed.
        let Ok((lease, key)) = attachment::parse_key(&row_key) else {
            continue;
        };
        if view.lease(lease)?.is_none() {
            report.damage(SYSTEM, &row_key, format!("lease {lease:x} does not exist"));
        }
        let stored = pinned.snapshot.get(&pinned.engine.current, key)?;
        let record = stored.and_then(|raw| Head::parse(raw).ok());
        if record.is_none_or(|record| record.lease() != lease) {
            report.damage(SYSTEM, &row_key, format!("the key is not one of lease {lease:x}"));
        }
    }
    Ok(())
}
