//! Prints tables, row by row.

/// What the ratio of the second program to the first one should be.
#[derive(Debug, Clone, Copy)]
pub enum Goal {
    AtLeast(f64),
    AtMost(f64),
    /// The figure only helps to interpret others.
    None,
}

/// For figures that only must not be worse than those of etcd.
pub const NOT_MORE: Goal = Goal::AtMost(1.0);

impl Goal {
    fn assess(self, ratio: f64) -> (String, &'static str) {
        let (text, is_reached, is_worse) = match self {
            _ if ratio.is_nan() => return (String::new(), "not measured"),
            Goal::None => return (String::new(), ""),
            Goal::AtLeast(least) => (format!("at least {least:.2}"), ratio >= least, ratio < 1.0),
            Goal::AtMost(most) => (format!("at most {most:.2}"), ratio <= most, ratio > 1.0),
        };
        let verdict = match (is_reached, is_worse) {
            (true, _) => "reached",
            (false, false) => "better than etcd",
            (false, true) => "worse than etcd",
        };
        (text, verdict)
    }
}

pub fn print_head(title: &str) {
    println!("\n## {title}\n");
    println!("| Case | Figure | etcd | Taffrail | Ratio | Goal | |");
    println!("|---|---|---|---|---|---|---|");
}

pub fn print_row(case: &str, figure: &str, goal: Goal, [upstream, taffrail]: [f64; 2]) {
    // Both may be zero.
    let ratio = if taffrail == upstream { 1.0 } else { taffrail / upstream };
    let (goal, verdict) = goal.assess(ratio);
    let (upstream, taffrail) = (round(upstream), round(taffrail));
    println!("| {case} | {figure} | {upstream} | {taffrail} | {ratio:.2} | {goal} | {verdict} |");
}

/// Keeps three digits, because the figures are not more precise.
fn round(value: f64) -> String {
    match value {
        value if value.is_nan() => "-".to_owned(),
        value if value >= 100.0 => format!("{value:.0}"),
        value if value >= 10.0 => format!("{value:.1}"),
        value => format!("{value:.2}"),
    }
}
