//! The YAML config file (etcd embed/config.go): flag names as keys, security settings in two groups.

use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use serde_yaml_ng::{Deserializer, Mapping, Value};

use super::{FLAGS, Settings, ValueKind};

/// Groups whose keys become flags with a prefix.
const GROUPS: [(&str, &str); 4] = [
    ("client-transport-security", ""),
    ("peer-transport-security", "peer-"),
    ("discovery-config", "discovery-"),
    ("socket-options", "socket-"),
];

/// Keys in groups whose names differ from the flags.
const RENAMED: [(&str, &str); 6] = [
    ("discovery-username", "discovery-user"),
    ("peer-allowed-cn", "peer-cert-allowed-cn"),
    ("peer-allowed-hostname", "peer-cert-allowed-hostname"),
    ("allowed-cn", "client-cert-allowed-cn"),
    ("allowed-hostname", "client-cert-allowed-hostname"),
    ("peer-skip-client-san-verification", "peer-skip-client-san-verification"),
];

pub(super) fn read(path: &str) -> Result<Settings> {
    parse(&decode(std::fs::read(path)?)?)
}

/// Editors on Windows write a byte-order mark, or UTF-16.
fn decode(bytes: Vec<u8>) -> Result<String> {
    let utf16 = |to_unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes[2..].as_chunks::<2>();
        let text = String::from_utf16(&pairs.iter().copied().map(to_unit).collect::<Vec<_>>());
        text.ok().filter(|_| rest.is_empty())
    };
    let text = match &bytes[..] {
        [0xff, 0xfe, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] => utf16(u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, text @ ..] | text => str::from_utf8(text).ok().map(str::to_owned),
    };
    text.context("it is not valid UTF-8: save it with this encoding")
}

/// Templates leave empty documents behind.
fn document(text: &str) -> Result<Value> {
    let documents: Result<Vec<_>, _> = Deserializer::from_str(text).map(Value::deserialize).collect();
    let mut documents = documents.context("it is not valid YAML")?;
    documents.retain(|document| !document.is_null());
    ensure!(
        documents.len() <= 1,
        "it has several documents: remove the lines `---` between the settings"
    );
    let mut document = documents.pop().unwrap_or_default();
    document.apply_merge().context("it is not valid YAML")?;
    Ok(document)
}

fn parse(text: &str) -> Result<Settings> {
    let mut settings = Settings {
        is_from_file: true,
        ..Settings::default()
    };
    let root = match document(text)? {
        Value::Mapping(root) => root,
        Value::Null => return Ok(settings),
        _ => bail!(
            "it has no lines like `name: m1`: a file with lines like `ETCD_NAME=m1` is for the environment, such as \
             EnvironmentFile= of systemd"
        ),
    };
    for (key, value) in &root {
        let key = name(key);
        match (GROUPS.iter().find(|(group, _)| *group == key), value) {
            (Some((_, prefix)), Value::Mapping(group)) => set_group(&mut settings, prefix, group)?,
            _ => set(&mut settings, &key, value)?,
        }
    }
    Ok(settings)
}

/// Letter case does not matter in keys, as in etcd.
fn name(key: &Value) -> String {
    key.as_str().unwrap_or_default().to_lowercase()
}

/// Groups within a group have no meaning of their own.
fn set_group(settings: &mut Settings, prefix: &str, group: &Mapping) -> Result<()> {
    for (key, value) in group {
        match value {
            Value::Mapping(inner) => set_group(settings, prefix, inner)?,
            _ => set(settings, &format!("{prefix}{}", name(key)), value)?,
        }
    }
    Ok(())
}

/// Unknown keys are ignored, as in etcd, but with a warning. Without a value, the default remains.
fn set(settings: &mut Settings, key: &str, value: &Value) -> Result<()> {
    if value.is_null() || (key.ends_with("-urls") && value == "") {
        return Ok(());
    }
    let key = RENAMED.iter().find(|(from, _)| *from == key).map_or(key, |(_, to)| to);
    let key = key.strip_prefix("experimental-").unwrap_or(key);
    let Some(flag) = FLAGS.iter().find(|flag| flag.name == key) else {
        settings
            .warnings
            .push(format!("unknown key {key} in the config file is ignored"));
        return Ok(());
    };
    ensure!(!value.is_mapping(), "{key} needs a value, not a group of settings");
    settings.set(flag, text(value, flag.kind))
}

fn text(value: &Value, kind: ValueKind) -> String {
    match value {
        Value::Null => String::new(),
        Value::Bool(on) => on.to_string(),
        Value::Number(number) if kind == ValueKind::Duration => format!("{number}ns"),
        Value::Number(number) => number.to_string(),
        Value::String(text) => text.clone(),
        Value::Sequence(items) => items.iter().map(|item| text(item, kind)).collect::<Vec<_>>().join(","),
        Value::Tagged(tagged) => text(&tagged.value, kind),
        Value::Mapping(_) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::FlagSupport;
    use crate::config::Config;

    #[test]
    fn values_of_every_shape_become_text() {
        let yaml = "name: a\nsnapshot-count: 7\nunsafe-no-fsync: true\nlog-outputs: [stdout, x.log]\n\
                    watch-progress-notify-interval: 5000000000\nsocket-options:\n  reuse-port: true\n";
        let settings = parse(yaml).expect("valid");
        assert_eq!(settings.get("snapshot-count"), "7");
        assert_eq!(settings.get("unsafe-no-fsync"), "true");
        assert_eq!(settings.get("log-outputs"), "stdout,x.log");
        assert_eq!(settings.get("watch-progress-notify-interval"), "5000000000ns");
        assert_eq!(settings.get("socket-reuse-port"), "true");
    }

    #[test]
    fn transport_security_becomes_flags() {
        let yaml = "client-transport-security:\n  cert-file: /a\n  allowed-cn: [a, b]\n\
                    peer-transport-security:\n  client-cert-auth: true\n  allowed-hostname: [c]\n";
        let settings = parse(yaml).expect("valid");
        assert_eq!(settings.get("cert-file"), "/a");
        assert_eq!(settings.get("client-cert-allowed-cn"), "a,b");
        assert_eq!(settings.get("peer-client-cert-auth"), "true");
        assert_eq!(settings.get("peer-cert-allowed-hostname"), "c");
    }

    #[test]
    fn nested_discovery_keys_are_read_as_in_etcd() {
        let yaml = "discovery-config:\n  token: t\n  client:\n    endpoints: [a:1, b:1]\n    dial-timeout: 1000000000\n    \
                    secure:\n      insecure-transport: false\n    auth:\n      username: u\n      password: p\n";
        let settings = parse(yaml).expect("valid");
        assert_eq!(settings.get("discovery-token"), "t");
        assert_eq!(settings.get("discovery-endpoints"), "a:1,b:1");
        assert_eq!(settings.get("discovery-dial-timeout"), "1000000000ns");
        assert_eq!(settings.get("discovery-insecure-transport"), "false");
        assert_eq!(settings.get("discovery-user"), "u");
        assert_eq!(settings.get("discovery-password"), "p");
    }

    #[test]
    fn unknown_keys_warn_and_broken_yaml_fails() {
        assert_eq!(parse("no-such: 1\n").expect("valid").warnings.len(), 1);
        assert!(parse("a: [").is_err());
        assert!(parse("").expect("empty is fine").warnings.is_empty());
    }

    #[test]
    fn files_are_read_as_people_write_them() {
        let yaml = "Name: m1\r\nquota-backend-bytes: 8.589934592e+09\r\nstrict-reconfig-check: Off\r\n\
                    snapshot-count:\r\nsocket-options:\r\nlog-level: INFO\r\n";
        let little: Vec<u8> = yaml.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = yaml.encode_utf16().flat_map(u16::to_be_bytes).collect();
        let written = [
            yaml.into(),
            [b"\xef\xbb\xbf", yaml.as_bytes()].concat(),
            [b"\xff\xfe", &little[..]].concat(),
            [b"\xfe\xff", &big[..]].concat(),
        ];
        for bytes in written {
            let settings = parse(&decode(bytes).expect("readable")).expect("valid");
            assert_eq!(settings.warnings, Vec::<String>::new());
            assert_eq!(settings.get("name"), "m1");
            assert_eq!(settings.get("snapshot-count"), "10000");
            let config = Config::new(&settings, None).expect("a member can start with it");
            assert_eq!(config.member.quota_bytes, Some(8_589_934_592));
        }
        assert!(decode(b"name: Caf\xe9".to_vec()).is_err());
    }

    #[test]
    fn a_file_without_settings_is_refused() {
        for text in [
            "ETCD_NAME=m1\nETCD_DATA_DIR=/data\n",
            "- name\n",
            "name: a\n---\nname: b\n",
            "name: a\nname: b\n",
            "name:\n  m1: 1\n",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn every_flag_is_a_key() {
        for flag in FLAGS.iter().filter(|flag| flag.support != FlagSupport::Missing) {
            let (value, text) = match flag.kind {
                ValueKind::Switch => ("true", "true"),
                ValueKind::Number | ValueKind::Text => ("7", "7"),
                // A duration in nanoseconds.
                ValueKind::Duration => ("7000000000", "7000000000ns"),
            };
            let settings = parse(&format!("{}: {value}", flag.name)).expect(flag.name);
            assert!(settings.get(flag.name) == text || flag.default == text, "{}", flag.name);
        }
    }

    /// As written by k3s (k3s-io/k3s pkg/daemons/executor).
    #[test]
    fn the_config_file_of_k3s_is_accepted() {
        let settings = parse(
            "name: server-1\nlisten-client-urls: https://127.0.0.1:2379,https://10.0.0.1:2379\n\
             listen-client-http-urls: https://127.0.0.1:2382\nlisten-metrics-urls: http://127.0.0.1:2381\n\
             listen-peer-urls: https://127.0.0.1:2380,https://10.0.0.1:2380\n\
             advertise-client-urls: https://10.0.0.1:2379\ndata-dir: /data\nsnapshot-count: 10000\n\
             client-transport-security:\n  cert-file: /tls/server.crt\n  key-file: /tls/server.key\n  \
             client-cert-auth: true\n  trusted-ca-file: /tls/ca.crt\n\
             peer-transport-security:\n  cert-file: /tls/peer.crt\n  key-file: /tls/peer.key\n  \
             client-cert-auth: true\n  trusted-ca-file: /tls/peer-ca.crt\n\
             heartbeat-interval: 500\nelection-timeout: 5000\nlogger: zap\nlog-outputs: [stderr]\n\
             socket-options:\n  reuse-address: true\nexperimental-initial-corrupt-check: true\n\
             experimental-watch-progress-notify-interval: 5000000000\ninitial-cluster-state: new\n\
             initial-advertise-peer-urls: https://10.0.0.1:2380\n\
             initial-cluster: server-1=https://10.0.0.1:2380\n",
        )
        .expect("valid");
        assert_eq!(settings.warnings, Vec::<String>::new());
        let config = Config::new(&settings, None).expect("a member can start with it");
        assert!(config.initial_corrupt_check);
        assert_eq!(config.member.watch_progress_interval.as_secs(), 5);
        assert_eq!(settings.get("peer-trusted-ca-file"), "/tls/peer-ca.crt");
    }

    #[test]
    fn every_setting_of_the_packaged_config_file_is_valid() {
        let shipped = include_str!("../../../release/files/taffrail.yaml");
        // Comments have one space after the #, nested settings have two.
        let is_comment = |line: &str| line.starts_with("# ") && !line.starts_with("#  ");
        let enabled = |line: &str| match line.strip_prefix('#') {
            Some(setting) if !is_comment(line) => setting.to_owned(),
            _ => line.to_owned(),
        };
        let everything: Vec<_> = shipped.lines().map(enabled).collect();
        for text in [shipped, &everything.join("\n")] {
            let settings = parse(text).expect("it is YAML");
            assert_eq!(settings.warnings, Vec::<String>::new());
            Config::new(&settings, None).expect("a member can start with it");
        }
    }
}
