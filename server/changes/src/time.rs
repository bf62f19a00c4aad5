//! Parses times on command lines.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};

/// Accepts a time with an offset, or a duration followed by "ago". A time without an offset is refused, because it may
/// have been copied from a machine in another time zone.
pub fn parse_time(text: &str) -> Result<Timestamp, String> {
    parse_at(text, Timestamp::now())
}

fn parse_at(text: &str, now: Timestamp) -> Result<Timestamp, String> {
    let lowercase = text.to_lowercase();
    let words: Vec<&str> = lowercase.split_whitespace().collect();
    let time = match words.as_slice() {
        [.., "ago"] => {
            let span: Option<Span> = words.join(" ").parse().ok();
            span.and_then(|span| now.to_zoned(TimeZone::UTC).checked_add(span).ok())
                .map(Timestamp::from)
        }
        // Go prints the name of the zone after the offset.
        [time @ .., offset] | [time @ .., offset, _] if offset.starts_with(['+', '-']) => {
            format!("{}{offset}", time.join("T")).parse().ok()
        }
        [time @ .., "utc" | "gmt" | "z"] => format!("{}Z", time.join("T")).parse().ok(),
        _ => words.join("T").parse().ok(),
    };
    time.ok_or_else(|| match text.trim().parse::<DateTime>() {
        Ok(time) => format!("it has no time zone: write {time}Z for UTC, or add an offset such as +02:00"),
        Err(_) => "write a time such as 2026-12-21T10:15:00Z, '2026-12-21 11:15 +01:00' or '10m ago'".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_are_accepted_and_ambiguous_ones_refused() {
        let now = "2026-12-22T10:25:00Z".parse().unwrap();
        for text in [
            "2026-12-21T10:15:00Z",
            " 2026-12-21 10:15:00z\r\n",
            "2026-12-21 10:15 UTC",
            "2026-12-21T11:15:00+01:00",
            "2026-12-21 05:15:00 -0500",
            "2026-12-21 11:15:00 +0100 CET",
            "20261221T101500Z",
            "1d10m ago",
            "24 hours 10 minutes ago",
        ] {
            assert_eq!(
                parse_at(text, now).unwrap().to_string(),
                "2026-12-21T10:15:00Z",
                "{text}"
            );
        }
        for text in ["2026-12-21 10:15", "2026-12-21"] {
            assert!(parse_at(text, now).unwrap_err().contains("time zone"), "{text}");
        }
        for text in [
            "",
            "ago",
            "10m",
            "-10m ago",
            "10:15",
            "01/02/2026 10:15 UTC",
            "2026-12-21 10:15 CST",
            "1797848100",
        ] {
            assert!(parse_at(text, now).is_err(), "{text}");
        }
    }
}
