//! The table in specs.txt, which explains its format.

pub struct Row {
    pub kind: &'static str,
    pub spec: &'static str,
    pub patch: Option<&'static str>,
    /// Field and part of the message, if the spec or its patch must be rejected.
    pub refusal: Option<(&'static str, &'static str)>,
}

pub fn rows() -> Vec<Row> {
    let (mut kind, mut rows) = ("", Vec::new());
    let lines = include_str!("specs.txt").lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(heading) = line.strip_prefix('[') {
            kind = heading.trim_end_matches(']');
            continue;
        }
        let (spec, refusal) = split(line, " => ");
        let (spec, patch) = split(spec, " -> ");
        let refusal = refusal.map(|text| text.split_once(": ").expect("a field and a message"));
        rows.push(Row {
            kind,
            spec,
            patch,
            refusal,
        });
    }
    rows
}

fn split<'a>(line: &'a str, separator: &str) -> (&'a str, Option<&'a str>) {
    match line.split_once(separator) {
        Some((first, second)) => (first, Some(second)),
        None => (line, None),
    }
}
