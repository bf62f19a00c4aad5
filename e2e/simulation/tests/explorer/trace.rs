//! The readable record of a run: events, the operator's steps with their reasons, what members did, the final status.

use std::collections::BTreeSet;
use std::fmt::Debug;

use tracing::field::Field;
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::oracles::cluster;
use crate::world::{World, items, text};

/// Marks lines that are left out: requests, status updates, routine, and the invariants of the scripted tests, which
/// assume a single fault.
const DETAILS: [&str; 5] = ["request: ", " Ready=", "step: Record", " runs as ", "VIOLATION"];

pub struct Trace {
    lines: Vec<String>,
    /// What happened in the previous step. Retries and crash loops are shown once.
    previous: BTreeSet<String>,
    _subscription: DefaultGuard,
}

/// Copies the operator's log to the trace of the world.
struct OperatorLog(World);

impl<S: tracing::Subscriber> Layer<S> for OperatorLog {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        let mut words = Vec::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            if field.name() != "cluster" {
                words.push(format!("{value:?}").trim_matches('"').to_owned());
            }
        });
        self.0.state().note(words.join(": "));
    }
}

impl Trace {
    pub fn record(world: &World) -> Self {
        let subscriber = tracing_subscriber::registry()
            .with(OperatorLog(world.clone()))
            .with(LevelFilter::INFO);
        Self {
            lines: Vec::new(),
            previous: BTreeSet::new(),
            _subscription: tracing::subscriber::set_default(subscriber),
        }
    }

    /// Takes the new lines of the world's trace.
    pub fn collect(&mut self, world: &World) {
        let previous = std::mem::take(&mut self.previous);
        for line in std::mem::take(&mut world.state().trace) {
            let what = line.split_once(' ').map_or("", |(_, what)| what.trim_start());
            let is_detail = DETAILS.iter().any(|detail| what.contains(detail));
            let is_new = !is_detail && self.previous.insert(what.to_owned()) && !previous.contains(what);
            if is_new || what.starts_with("EVENT") {
                self.lines.push(line);
            }
        }
    }

    pub fn finish(mut self, world: &World) -> String {
        self.collect(world);
        let state = world.state();
        let status = &cluster(&state)["status"];
        self.lines.push(format!(
            "final status: {} {}",
            text(status, "/ready"),
            text(status, "/phase")
        ));
        for condition in items(status, "/conditions") {
            let [kind, value, reason, message] =
                ["/type", "/status", "/reason", "/message"].map(|field| text(condition, field));
            self.lines.push(format!("  {kind}={value} {reason}: {message}"));
        }
        self.lines.join("\n")
    }
}
