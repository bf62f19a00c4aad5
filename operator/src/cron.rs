//! Cron schedules in a time zone.
//!
//! When clocks change, a schedule with fixed hours runs exactly once for each of its times; a time in the skipped hour
//! runs as much later as the gap is long. A schedule for every hour runs once per hour that really passes.

use croner::Cron;
use croner::parser::{CronParser, Seconds, Year};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// Longer than any change of the clocks.
const CLOCK_CHANGE_MAX: SignedDuration = SignedDuration::from_hours(3);

/// Why a schedule cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CronError {
    #[error(
        "{schedule:?} is not a cron schedule: {reason}. Use five fields (minute, hour, day of month, month, day of \
         week) such as \"0 3 * * *\", and timeZone for the time zone"
    )]
    Schedule { schedule: String, reason: String },
    #[error("time zone {0:?} is unknown; use a name such as Europe/Berlin")]
    Zone(String),
    #[error("{0:?} never runs: no date matches it")]
    Never(String),
}

/// A schedule in a time zone.
#[derive(Clone, Debug)]
pub struct Timetable {
    cron: Cron,
    zone: TimeZone,
}

impl Timetable {
    /// The default time zone is UTC.
    pub fn new(schedule: &str, zone: Option<&str>) -> Result<Self, CronError> {
        let parser = CronParser::builder()
            .seconds(Seconds::Disallowed)
            .year(Year::Disallowed)
            .sloppy_ranges(true)
            .build();
        let cron = parser.parse(schedule).map_err(|error| CronError::Schedule {
            schedule: schedule.into(),
            reason: error.to_string().trim_end_matches('.').into(),
        })?;
        let name = zone.unwrap_or("UTC");
        let zone = TimeZone::get(name).map_err(|_| CronError::Zone(name.into()))?;
        let table = Self { cron, zone };
        match table.next(Timestamp::UNIX_EPOCH) {
            Some(_) => Ok(table),
            None => Err(CronError::Never(schedule.into())),
        }
    }

    /// Returns the first run after `after`.
    pub fn next(&self, after: Timestamp) -> Option<Timestamp> {
        let after_there = after.to_zoned(self.zone.clone());
        if self.runs_every_hour() {
            let next = self.cron.find_next_occurrence(&after_there, false);
            return next.ok().map(|time| time.timestamp());
        }
        let earliest = after_there.datetime().checked_sub(CLOCK_CHANGE_MAX).ok()?;
        self.nearest(self.cron.iter_after(earliest), |time| time > after)
            .into_iter()
            .min()
    }

    /// Returns the last run after `after` and not after `until`.
    pub fn last(&self, after: Timestamp, until: Timestamp) -> Option<Timestamp> {
        let until_there = until.to_zoned(self.zone.clone());
        let last = if self.runs_every_hour() {
            let last = self.cron.find_previous_occurrence(&until_there, true);
            last.ok().map(|time| time.timestamp())
        } else {
            let latest = until_there.datetime().checked_add(CLOCK_CHANGE_MAX).ok()?;
            self.nearest(self.cron.iter_before(latest), |time| time <= until)
                .into_iter()
                .max()
        };
        last.filter(|time| *time > after)
    }

    fn runs_every_hour(&self) -> bool {
        (0..24).all(|hour| self.cron.pattern.hour_match(hour).unwrap_or(false))
    }

    /// Converts times on the wall clock to the first `matching` run and those near it: around a change of the clocks
    /// they are not in order.
    fn nearest(&self, clock: impl Iterator<Item = DateTime>, matching: impl Fn(Timestamp) -> bool) -> Vec<Timestamp> {
        let runs = clock.filter_map(|time| self.zone.to_timestamp(time).ok());
        let mut matching = runs.filter(|time| matching(*time)).peekable();
        let Some(first) = matching.peek().copied() else {
            return Vec::new();
        };
        let near = |time: &Timestamp| time.duration_since(first).abs() < CLOCK_CHANGE_MAX;
        matching.take_while(near).collect()
    }
}

#[cfg(test)]
#[path = "cron_tests.rs"]
mod tests;
