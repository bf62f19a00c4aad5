//! Feature gates (etcd server/features, pkg/featuregate), and the older flags with the same meaning.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use taffrail_api::Feature;

use super::parse_bool;
use crate::args::Settings;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum GateStage {
    Alpha,
    Beta,
}

/// All feature gates with their stages and the older flags that enable them.
const GATES: [(&str, GateStage, &str); 9] = [
    ("CompactHashCheck", GateStage::Alpha, "compact-hash-check-enabled"),
    ("FastLeaseKeepAlive", GateStage::Beta, ""),
    ("InitialCorruptCheck", GateStage::Alpha, "initial-corrupt-check"),
    ("LeaseCheckpoint", GateStage::Alpha, "enable-lease-checkpoint"),
    (
        "LeaseCheckpointPersist",
        GateStage::Alpha,
        "enable-lease-checkpoint-persist",
    ),
    ("PriorityRequest", GateStage::Alpha, ""),
    ("SetMemberLocalAddr", GateStage::Alpha, ""),
    (
        "StopGRPCServiceOnDefrag",
        GateStage::Alpha,
        "stop-grpc-service-on-defrag",
    ),
    (
        "TxnModeWriteWithSharedBuffer",
        GateStage::Beta,
        "txn-mode-write-with-shared-buffer",
    ),
];

const WITHOUT_MEANING: [&str; 4] = [
    "FastLeaseKeepAlive",
    "PriorityRequest",
    "SetMemberLocalAddr",
    "TxnModeWriteWithSharedBuffer",
];

/// Feature gates that are missing in etcd 3.6. They are accepted with any compatibility version.
const LATER: [&str; 2] = ["FastLeaseKeepAlive", "PriorityRequest"];

/// Returns all feature gates of etcd `version` with their stages and whether they are enabled. Fails for an unknown gate,
/// a value that is not a boolean, or a setting that is given twice.
pub fn table(settings: &Settings, version: &str) -> Result<Vec<Feature>> {
    let given = parse(settings.get("feature-gates"))?;
    let is_older = version.starts_with("3.6.");
    let known = GATES.iter().filter(|(name, ..)| !is_older || !LATER.contains(name));
    let feature = |(name, stage, _): &(&'static str, GateStage, &str)| {
        Ok(Feature {
            name,
            stage: match stage {
                GateStage::Alpha => "ALPHA",
                GateStage::Beta => "BETA",
            },
            enabled: is_on(settings, &given, name)?,
        })
    };
    let groups = [("AllAlpha", "ALPHA"), ("AllBeta", "BETA")].map(|(name, stage)| Feature {
        name,
        stage,
        enabled: given.get(name).copied().unwrap_or(false),
    });
    ensure!(
        is_on(settings, &given, "LeaseCheckpoint")? || !is_on(settings, &given, "LeaseCheckpointPersist")?,
        "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint"
    );
    groups.into_iter().map(Ok).chain(known.map(feature)).collect()
}

/// Returns the feature gates that were set but have no effect here.
pub fn ignored(settings: &Settings) -> Vec<&'static str> {
    let given = parse(settings.get("feature-gates")).unwrap_or_default();
    let opened = |name: &&str| given.contains_key(*name);
    WITHOUT_MEANING.into_iter().filter(opened).collect()
}

fn parse(text: &str) -> Result<BTreeMap<&str, bool>> {
    let mut given = BTreeMap::new();
    for pair in text.split(',').filter(|pair| !pair.is_empty()) {
        let Some((name, value)) = pair.split_once('=') else {
            bail!("missing bool value for {}", pair.trim());
        };
        let (name, value) = (name.trim(), value.trim());
        let known = GATES.iter().any(|(gate, ..)| *gate == name) || matches!(name, "AllAlpha" | "AllBeta");
        ensure!(known, "unrecognized feature gate: {name}");
        let on = parse_bool(value).with_context(|| format!("invalid value of {name}={value}"))?;
        given.insert(name, on);
    }
    Ok(given)
}

fn is_on(settings: &Settings, given: &BTreeMap<&str, bool>, name: &str) -> Result<bool> {
    let gate = GATES.iter().find(|(gate, ..)| *gate == name);
    let (_, stage, flag) = gate.with_context(|| format!("unrecognized feature gate: {name}"))?;
    let all = match stage {
        GateStage::Alpha => "AllAlpha",
        GateStage::Beta => "AllBeta",
    };
    if !settings.is_changed(flag) {
        return Ok(given
            .get(name)
            .or(given.get(all))
            .copied()
            .unwrap_or(*stage == GateStage::Beta));
    }
    let value = settings.get(flag);
    ensure!(
        !given.contains_key(name),
        "cannot specify both flags: --{flag}={value} and --feature-gates={name}={} at the same time, please just use \
         --feature-gates={name}={}",
        given[name],
        given[name]
    );
    parse_bool(value).with_context(|| format!("--{flag}={value}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn enabled(words: &[&str]) -> Result<Vec<&'static str>> {
        let table = table(&Settings::of(words)?, "3.7.4")?;
        Ok(table.iter().filter(|gate| gate.enabled).map(|gate| gate.name).collect())
    }

    #[test]
    fn feature_gates_are_enabled_by_name_by_stage_and_by_older_flags() {
        let checked = [
            "FastLeaseKeepAlive",
            "InitialCorruptCheck",
            "TxnModeWriteWithSharedBuffer",
        ];
        assert_eq!(enabled(&[]).expect("valid"), [checked[0], checked[2]]);
        for word in [
            "--feature-gates=InitialCorruptCheck=true",
            "--experimental-initial-corrupt-check",
        ] {
            assert_eq!(enabled(&[word]).expect("valid"), checked);
        }
        let alpha = enabled(&["--feature-gates=AllAlpha=true,CompactHashCheck=false"]).expect("valid");
        assert!(alpha.contains(&"LeaseCheckpoint") && alpha.contains(&"InitialCorruptCheck"));
        assert!(!alpha.contains(&"CompactHashCheck"));
    }

    #[test]
    fn invalid_feature_gates_have_etcds_error_texts() {
        for (words, text) in [
            (
                &["--feature-gates=NoSuch=true"][..],
                "unrecognized feature gate: NoSuch",
            ),
            (
                &["--feature-gates=LeaseCheckpoint"],
                "missing bool value for LeaseCheckpoint",
            ),
            (
                &["--feature-gates=LeaseCheckpoint=maybe"],
                "invalid value of LeaseCheckpoint=maybe",
            ),
            (
                &["--feature-gates=LeaseCheckpointPersist=true"],
                "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint",
            ),
            (
                &["--feature-gates=InitialCorruptCheck=true", "--initial-corrupt-check"],
                "cannot specify both flags: --initial-corrupt-check=true",
            ),
        ] {
            let error = format!("{:#}", enabled(words).expect_err(text));
            assert!(error.contains(text), "{error}");
        }
    }

    #[test]
    fn every_feature_gate_of_the_release_is_listed() {
        let settings = Settings::of(&["--feature-gates=CompactHashCheck=true"]).expect("flags");
        let gates = |version: &str| {
            let table = table(&settings, version).expect("valid");
            let on: Vec<_> = table.iter().filter(|gate| gate.enabled).map(|gate| gate.name).collect();
            (table.len(), on.join(" "))
        };
        let older = "CompactHashCheck TxnModeWriteWithSharedBuffer";
        let newer = "CompactHashCheck FastLeaseKeepAlive TxnModeWriteWithSharedBuffer";
        assert_eq!(gates("3.6.17"), (9, older.to_owned()));
        assert_eq!(gates("3.7.4"), (11, newer.to_owned()));
    }

    #[test]
    fn feature_gates_without_effect_are_reported() {
        let settings =
            Settings::of(&["--feature-gates=SetMemberLocalAddr=true,InitialCorruptCheck=true"]).expect("flags");
        assert_eq!(ignored(&settings), ["SetMemberLocalAddr"]);
    }
}
