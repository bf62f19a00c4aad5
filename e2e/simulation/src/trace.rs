//! Prints what the members log, with simulated time.

use tracing_subscriber::Layer;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::machine;

/// Simulated seconds, and the process that logs.
struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, out: &mut Writer<'_>) -> std::fmt::Result {
        let (nanos, process) = machine::time_and_process();
        write!(out, "{:>13.6} {process:<5}", nanos as f64 / 1e9)
    }
}

/// Prints to standard error.
pub fn start() {
    start_with(std::io::stderr);
}

/// Prints nothing, but lets the members do the same as when they are traced: some read the clock for a message.
pub fn start_silently() {
    start_with(std::io::sink);
}

fn start_with<W: for<'a> MakeWriter<'a> + Send + Sync + 'static>(writer: W) {
    // openraft logs every step.
    let targets = Targets::new()
        .with_default(LevelFilter::INFO)
        .with_target("openraft", LevelFilter::OFF);
    let format = tracing_subscriber::fmt::layer()
        .with_timer(SimulatedTime)
        .with_target(false)
        .with_ansi(false)
        .with_writer(writer);
    tracing_subscriber::registry().with(format.with_filter(targets)).init();
}
