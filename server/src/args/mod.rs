//! Reads etcd's flags, `ETCD_*` variables and config file without interpreting the values.
//!
//! Input: the command line, the environment, and optionally a config file. Output: one text per flag. The precedence is
//! etcd's: with a config file, flags and environment are ignored; otherwise a flag overrides the environment, which
//! overrides the default.

mod file;
mod flags;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use clap::{Arg, ArgAction, Command};

pub use flags::{FLAGS, Flag, FlagSupport, ValueKind};

/// Variables that are not flags but known.
const KNOWN_VARIABLES: [&str; 3] = [
    "ETCD_COMPATIBILITY_VERSION",
    "ETCD_UNSUPPORTED_ARCH",
    "ETCD_CONFIG_FILE",
];

/// The text of every flag that was set; [`Settings::get`] falls back to the default.
#[derive(Debug, Default, Clone)]
pub struct Settings {
    given: BTreeMap<&'static str, String>,
    is_from_file: bool,
    /// Warnings to log once logging has started.
    pub warnings: Vec<String>,
}

impl Settings {
    /// Reads the command line, without the program's name, and the environment. A wrong command line results in a
    /// [`clap::Error`].
    pub fn read(
        words: impl Iterator<Item = String>,
        variables: impl Iterator<Item = (OsString, OsString)>,
    ) -> Result<Settings> {
        let variables = own_variables(variables)?;
        let words: Vec<String> = words.collect();
        refuse_duplicate(&words, &variables)?;
        let words = words.into_iter().map(normalize_flag);
        let matches = command().try_get_matches_from(std::iter::once("taffrail".to_owned()).chain(words))?;
        let from_flag = |flag: &Flag| matches.get_one::<String>(flag.name).cloned();
        let file = matches
            .get_one::<String>("config-file")
            .cloned()
            .or(variables.get("ETCD_CONFIG_FILE").cloned());
        if let Some(path) = file {
            return file::read(&path).with_context(|| format!("cannot use the config file {path}"));
        }
        let mut settings = Settings::default();
        for flag in FLAGS {
            let from_variable = || {
                variables
                    .get(&flag.variable())
                    .or(variables.get(&flag.experimental_variable()))
            };
            let value = from_flag(flag).or_else(|| from_variable().cloned());
            if let Some(value) = value {
                settings.set(flag, value)?;
            }
        }
        settings.warn_unknown(&variables);
        Ok(settings)
    }

    fn warn_unknown(&mut self, variables: &BTreeMap<String, String>) {
        let known: Vec<String> = FLAGS
            .iter()
            .flat_map(|flag| [flag.variable(), flag.experimental_variable()])
            .collect();
        let unknown = |name: &&String| !known.contains(name) && !KNOWN_VARIABLES.contains(&name.as_str());
        let warnings = variables
            .keys()
            .filter(unknown)
            .map(|name| format!("unrecognized environment variable {name}"));
        self.warnings.extend(warnings);
    }

    /// Stores a value. Fails if the flag requests a feature that is missing in this version.
    fn set(&mut self, flag: &Flag, value: String) -> Result<()> {
        let value = plain_spelling(flag, value);
        ensure!(
            flag.name != "v2-deprecation" || value != "not-yet",
            "invalid value \"not-yet\" for flag -v2-deprecation: invalid value \"not-yet\""
        );
        match flag.support {
            _ if value == flag.default => {}
            FlagSupport::Used => {}
            FlagSupport::Ignored => self.warnings.push(why_ignored(flag.name)),
            FlagSupport::Missing if is_off(&value) => {}
            FlagSupport::Missing => bail!(
                "--{}={value} is not supported by this version; start without it",
                flag.name
            ),
        }
        self.given.insert(flag.name, value);
        Ok(())
    }

    pub fn get(&self, name: &str) -> &str {
        let default = || {
            FLAGS
                .iter()
                .find(|flag| flag.name == name)
                .map_or("", |flag| flag.default)
        };
        self.given.get(name).map_or_else(default, String::as_str)
    }

    /// Returns the path in a flag, or None if it is empty.
    pub fn path(&self, name: &str) -> Option<PathBuf> {
        Some(self.get(name)).filter(|path| !path.is_empty()).map(PathBuf::from)
    }

    /// Returns the words of a list that is separated by commas.
    pub fn list(&self, name: &str) -> Vec<String> {
        let words = self.get(name).split(',').map(str::trim);
        words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
    }

    /// Returns whether the flag was set, even if to its default.
    pub fn is_given(&self, name: &str) -> bool {
        self.given.contains_key(name)
    }

    /// Returns whether the flag has another value than its default.
    pub fn is_changed(&self, name: &str) -> bool {
        self.get(name) != Self::default().get(name)
    }

    /// etcd demands this of flags and variables, but not of a config file.
    pub fn require_advertised_address(&self) -> Result<()> {
        ensure!(
            self.is_from_file
                || !self.is_changed("listen-client-urls")
                || self.given.contains_key("advertise-client-urls"),
            "--advertise-client-urls is required when --listen-client-urls is set explicitly"
        );
        Ok(())
    }

    #[cfg(test)]
    pub fn of(words: &[&str]) -> Result<Self> {
        Self::read(words.iter().map(|word| (*word).to_owned()), std::iter::empty())
    }
}

/// Returns the variables whose names begin with `ETCD_`. An empty one is the same as none, as in etcd.
fn own_variables(all: impl Iterator<Item = (OsString, OsString)>) -> Result<BTreeMap<String, String>> {
    let named = all.filter_map(|(name, value)| Some((name.into_string().ok()?, value)));
    let own = named.filter(|(name, value)| name.starts_with("ETCD_") && !value.is_empty());
    let in_utf8 = own.map(|(name, value)| match value.into_string() {
        Ok(value) => Ok((name, value)),
        Err(value) => bail!("the variable {name} is not valid UTF-8: {}", value.display()),
    });
    in_utf8.collect()
}

/// etcd refuses this flag together with its former name. For all other flags the last one wins.
fn refuse_duplicate(words: &[String], variables: &BTreeMap<String, String>) -> Result<()> {
    let name = "warning-unary-request-duration";
    let earlier = format!("experimental-{name}");
    let is_given = |name: &str| {
        let variable = format!("ETCD_{}", name.replace('-', "_").to_uppercase());
        let named = |word: &String| word.trim_start_matches('-').split('=').next() == Some(name);
        variables.contains_key(&variable) || words.iter().any(named)
    };
    if is_given(name) && is_given(&earlier) {
        bail!("both --{earlier} and --{name} flags are set. Use only --{name}");
    }
    Ok(())
}

/// Go reads `1_000` and `0x10` as numbers, and schemes of URLs in any letter case.
fn plain_spelling(flag: &Flag, mut value: String) -> String {
    if flag.kind == ValueKind::Number {
        return plain_number(value);
    }
    if flag.name.ends_with("-urls") || flag.name == "initial-cluster" {
        for (end, _) in value.clone().match_indices("://") {
            let start = value[..end].rfind([',', '=']).unwrap_or(0);
            value[start..end].make_ascii_lowercase();
        }
    }
    value
}

/// Converts Go's spellings of a number to decimal digits.
pub fn plain_number(mut value: String) -> String {
    value.retain(|letter| letter != '_');
    let hexadecimal = value
        .strip_prefix("0x")
        .and_then(|digits| u64::from_str_radix(digits, 16).ok());
    hexadecimal.map_or(value, |number| number.to_string())
}

fn is_off(value: &str) -> bool {
    matches!(value, "" | "false" | "0")
}

/// Converts Go's single dash and etcd's former `experimental-` names to the current long flags.
fn normalize_flag(word: String) -> String {
    let is_long = word.starts_with("--") || !word.starts_with('-') || word.len() < 3;
    let word = if is_long { word } else { format!("-{word}") };
    let Some(rest) = word.strip_prefix("--experimental-") else {
        return word;
    };
    let name = rest.split('=').next().unwrap_or_default();
    if FLAGS.iter().any(|flag| flag.name == name) {
        format!("--{rest}")
    } else {
        word
    }
}

/// Returns the command line definition for clap.
pub fn command() -> Command {
    let command = Command::new("taffrail")
        .about("A cluster member with the etcd v3 API")
        .override_usage(
            "taffrail [flags]\n       taffrail snapshot status|hashkv|restore|save FILE [flags]\n       taffrail \
             check|defragment|log dump|migrate [flags]\n       taffrail gateway start [flags]\n       \
             taffrail grpc-proxy start [flags]\n       taffrail adopt --from ENDPOINTS --to ENDPOINTS [flags]\n       \
             taffrail changes record|replay|history|prune --dir DIR [flags]\n       \
             taffrail completion SHELL",
        )
        .disable_version_flag(true)
        // The last occurrence wins, as in Go.
        .args_override_self(true)
        .arg(
            Arg::new("version")
                .long("version")
                .action(ArgAction::SetTrue)
                .help("Print versions and exit"),
        )
        .arg(
            Arg::new("config-file")
                .long("config-file")
                .help("Read everything from this YAML file instead"),
        );
    FLAGS.iter().fold(command, |command, flag| command.arg(arg(flag)))
}

fn arg(flag: &'static Flag) -> Arg {
    let arg = Arg::new(flag.name)
        .long(flag.name)
        .help(flag.help_text())
        .help_heading(flag.group);
    match flag.kind {
        ValueKind::Switch => arg
            .num_args(0..=1)
            .require_equals(true)
            .default_missing_value("true")
            .value_name("BOOL"),
        ValueKind::Text => arg.allow_hyphen_values(true).value_name("TEXT"),
        ValueKind::Number => arg.allow_negative_numbers(true).value_name("N"),
        ValueKind::Duration => arg.value_name("DURATION"),
    }
}

/// Uses etcd's texts for flags that etcd ignores as well.
fn why_ignored(flag: &str) -> String {
    match flag {
        "max-snapshots" => "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.".to_owned(),
        "v2-deprecation" => "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is \
                             enforced, ignoring user input."
            .to_owned(),
        _ => format!("--{flag} has no effect and is ignored"),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt;

    use super::*;

    fn read(words: &[&str], variables: &[(&str, &str)]) -> Result<Settings> {
        let variables = variables
            .iter()
            .map(|(name, value)| (OsString::from(name), OsString::from(value)));
        Settings::read(words.iter().map(|word| (*word).to_owned()), variables)
    }

    #[test]
    fn a_flag_overrides_the_environment_which_overrides_the_default() {
        let settings = read(&["--name", "flag"], &[("ETCD_NAME", "env"), ("ETCD_DATA_DIR", "env")]).expect("valid");
        assert_eq!(settings.get("name"), "flag");
        assert_eq!(settings.get("data-dir"), "env");
        assert_eq!(settings.get("max-txn-ops"), "128");
    }

    #[test]
    fn one_dash_and_old_names_work_as_in_etcd() {
        let settings = read(&["-name=a", "--experimental-watch-progress-notify-interval=5s"], &[]).expect("valid");
        assert_eq!(settings.get("name"), "a");
        assert_eq!(settings.get("watch-progress-notify-interval"), "5s");
    }

    #[test]
    fn a_flag_and_its_former_name_cannot_be_combined() {
        let name = "warning-unary-request-duration";
        let (now, earlier) = (format!("--{name}=1s"), format!("--experimental-{name}=2s"));
        let error = read(&[&now, &earlier], &[]).expect_err("which of them?");
        assert!(error.to_string().starts_with("both --experimental-warning"), "{error}");
        assert_eq!(read(&[&earlier], &[]).expect("valid").get(name), "2s");
        let variable = "ETCD_EXPERIMENTAL_WARNING_UNARY_REQUEST_DURATION";
        assert_eq!(read(&[], &[(variable, "3s")]).expect("valid").get(name), "3s");
        assert!(read(&[&now], &[(variable, "3s")]).is_err());
    }

    #[test]
    fn every_flag_parses_from_flag_and_environment() {
        for flag in FLAGS.iter().filter(|flag| flag.support != FlagSupport::Missing) {
            let word = format!("--{}=7", flag.name);
            assert_eq!(read(&[&word], &[]).expect(flag.name).get(flag.name), "7");
            assert_eq!(
                read(&[], &[(&flag.variable(), "7")]).expect(flag.name).get(flag.name),
                "7"
            );
        }
    }

    #[test]
    fn unsupported_flags_that_matter_for_safety_are_rejected() {
        let error = read(&["--discovery=https://discovery"], &[]).expect_err("no v2 discovery");
        assert!(
            error
                .to_string()
                .contains("--discovery=https://discovery is not supported"),
            "{error}"
        );
        assert!(read(&["--discovery="], &[]).is_ok());
    }

    #[test]
    fn unknown_variables_cause_a_warning_and_unknown_flags_an_error() {
        let settings = read(&[], &[("ETCD_ON_K8S", "yes"), ("HOME", "/")]).expect("valid");
        assert_eq!(settings.warnings, ["unrecognized environment variable ETCD_ON_K8S"]);
        assert!(read(&["--no-such-flag"], &[]).is_err());
    }

    #[test]
    fn empty_variables_are_ignored_and_others_need_not_be_utf8() {
        let settings = read(&[], &[("ETCD_NAME", ""), ("ETCD_NO_SUCH", "")]).expect("valid");
        assert_eq!((settings.get("name"), settings.warnings.len()), ("default", 0));
        let latin = |name: &str| std::iter::once((OsString::from(name), OsString::from_vec(b"Caf\xe9".to_vec())));
        assert!(Settings::read(std::iter::empty(), latin("COMPANY")).is_ok());
        let error = Settings::read(std::iter::empty(), latin("ETCD_NAME")).expect_err("not UTF-8");
        assert!(error.to_string().contains("ETCD_NAME is not valid UTF-8"), "{error}");
    }

    #[test]
    fn names_are_unique() {
        let mut names: Vec<_> = FLAGS.iter().map(|flag| flag.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), FLAGS.len());
    }
}
