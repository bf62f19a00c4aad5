//! Finds kubectl commands in conditions and runs them. `kubectl taffrail` runs the code of the plugin.

use std::cell::Cell;
use std::time::Duration;

use clap::Parser;
use jiff::Timestamp;
use serde_json::{Value, json};
use taffrail_crds::{RECOVER_FROM, ROLL_BACK_TO};
use taffrail_plugin::args::{Arguments, Command};
use taffrail_plugin::session::{Screen, Session};
use taffrail_testkit::{Deletion, KINDS};

use crate::case::BACKUPS;
use crate::oracles::{Verdict, cluster, data_of};
use crate::simulation::Simulation;
use crate::world::{Key, State, TICK, api, items, text};

thread_local! {
    /// The plugin's clock is a function without state.
    static NOW: Cell<Timestamp> = const { Cell::new(Timestamp::UNIX_EPOCH) };
}

/// Returns the commands in the cluster's conditions without `kubectl`, completed as a person would: `MEMBER` is the
/// member with the newest data, `BACKUP` an existing backup.
pub fn advice(state: &State) -> Vec<String> {
    let members = state.api.of_kind("EtcdMember").filter_map(|(key, _)| {
        let data = data_of(state, &key.name).filter(|data| !data.removed && data.entries > 0)?;
        Some((data.history, data.entries, key.name.as_str()))
    });
    let survivor = members.max().map_or("MEMBER", |(_, _, name)| name);
    let conditions = items(cluster(state), "/status/conditions").iter();
    conditions
        .flat_map(|condition| text(condition, "/message").split("kubectl ").skip(1))
        .map(|rest| {
            let ends = [". ", ", ", "; ", " (", " or ", "`"]
                .into_iter()
                .filter_map(|end| rest.find(end));
            let command = rest[..ends.min().unwrap_or(rest.len())].trim_end_matches('.');
            command.replace("MEMBER", survivor).replace("BACKUP", BACKUPS[0])
        })
        .filter(|command| !command.contains("MEMBER"))
        .collect()
}

impl Simulation {
    /// Runs a command. If it fails, the trace says why.
    pub async fn kubectl(&mut self, command: &str) -> Verdict {
        self.note(format!("kubectl {command}"));
        let mut words: Vec<&str> = command.split_whitespace().collect();
        if let Some(flag) = words.iter().position(|word| matches!(*word, "-n" | "--namespace")) {
            words.drain(flag..flag + 2);
        }
        if words.first() == Some(&"taffrail") {
            return self.plugin(&words).await;
        }
        if let Err(error) = self.built_in(&words) {
            self.note(format!("the command fails: {error}"));
        }
        Ok(())
    }

    fn built_in(&mut self, words: &[&str]) -> Result<(), String> {
        let (flags, operands): (Vec<&str>, Vec<&str>) = words.iter().partition(|word| word.starts_with('-'));
        if let ["delete", objects @ ..] = operands.as_slice()
            && objects.iter().all(|object| object.contains('/'))
        {
            let mut objects = objects.iter().filter_map(|object| object.split_once('/'));
            return objects.try_for_each(|(kind, name)| self.built_in(&["delete", kind, name]));
        }
        let [verb, kind, name, rest @ ..] = operands.as_slice() else {
            return Err("it names no object".into());
        };
        let kind = if *kind == "pvc" { "persistentvolumeclaim" } else { kind };
        let kind = KINDS.iter().find(|known| known.kind.eq_ignore_ascii_case(kind));
        let kind = kind.ok_or("unknown kind")?.kind;
        let key = Key::new(kind, "default", name);
        let mut state = self.world.state();
        let result = match *verb {
            "annotate" => {
                let mut annotations = json!({});
                for word in rest {
                    match word.split_once('=') {
                        Some((annotation, value)) => annotations[annotation] = json!(value),
                        None => annotations[word.trim_end_matches('-')] = json!(null),
                    }
                }
                self.consent.recovery |= annotations[RECOVER_FROM].is_string();
                if let Some(backup) = annotations[ROLL_BACK_TO].as_str() {
                    self.consent.allow_rollback(&state, backup);
                }
                state
                    .api
                    .merge(&key, &json!({"metadata": {"annotations": annotations}}), false)
                    .map(drop)
            }
            "patch" => {
                let patch = rest.concat();
                let patch = patch.split('\'').nth(1).unwrap_or_default();
                let patch: Value = serde_json::from_str(patch).map_err(|error| error.to_string())?;
                self.consent
                    .allow_rollback(&state, text(&patch, "/spec/bootstrap/restore/source/backupName"));
                state.api.merge(&key, &patch, false).map(drop)
            }
            "delete" => {
                let deletion = Deletion {
                    grace_seconds: flags.contains(&"--force").then_some(0),
                    ..Deletion::default()
                };
                rest.iter()
                    .chain([name])
                    .try_for_each(|name| state.api.delete(&Key::new(kind, "default", name), &deletion).map(drop))
            }
            _ => return Err("only annotate, patch and delete are simulated".into()),
        };
        result.map_err(|refusal| refusal.message)
    }

    /// The operator works while the plugin waits for it.
    async fn plugin(&mut self, words: &[&str]) -> Verdict {
        let Ok(Command::OfCluster(command)) = Arguments::try_parse_from(words).map(|arguments| arguments.command)
        else {
            self.note("the plugin does not know this command");
            return Ok(());
        };
        let session = Session {
            client: api::user_client(&self.world),
            namespace: "default".into(),
            out: Screen::new(std::io::sink()),
            notes: Screen::new(std::io::sink()),
            now: || NOW.get(),
            poll_interval: Duration::from_secs(1),
        };
        let revision = self.world.state().api.revision;
        let mut backup = words.iter().skip_while(|word| **word != "--to").nth(1);
        let mut running = Box::pin(taffrail_plugin::run(&session, command));
        loop {
            NOW.set(self.world.state().now);
            let result = tokio::time::timeout(TICK.unsigned_abs(), &mut running).await;
            // A command that has written nothing has requested nothing.
            if let Some(backup) = backup.take_if(|_| self.world.state().api.revision != revision) {
                self.consent.allow_rollback(&self.world.state(), backup);
            }
            if let Ok(result) = result {
                result.unwrap_or_else(|error| self.note(format!("the command fails: {error}")));
                return Ok(());
            }
            self.step().await?;
        }
    }
}
