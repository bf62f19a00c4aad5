//! Generates the API reference as a page, from the same definitions as the YAML.

use std::fmt::Write;

use serde_json::Value;

use crate::{GROUP, KINDS, VERSION};

/// Fields that Kubernetes documents itself.
const OF_KUBERNETES: [&str; 6] = [
    "imagePullSecrets",
    "affinity",
    "resources",
    "tolerations",
    "topologySpreadConstraints",
    "conditions",
];
/// Fields with the same contents as those of an EtcdBackup.
const OF_BACKUPS: [(&str, &str); 5] = [
    ("artifact", "`status.artifact`"),
    ("template", "`spec`"),
    ("target", "`spec.target`"),
    ("encryption", "`spec.encryption`"),
    ("pod", "`spec.pod`"),
];

/// Returns the page, with a table per kind.
pub fn reference() -> Result<String, serde_json::Error> {
    let mut page = format!(
        "# API reference\n\n<!-- Generated from the types in crds/src; do not edit. -->\n\nThe API version is \
         `{GROUP}/{VERSION}`. The API server rejects objects that violate a bound or a rule. You can leave out all \
         fields that are not marked as required. Brackets give the bounds of a number, or of the length of a text, list or \
         map. Times follow RFC 3339. A type in code style names a field with the same contents. Objects of Kubernetes \
         have their usual fields. Defaults of 0 and false are left out.\n"
    );
    for kind in KINDS {
        let definition = serde_json::to_value((kind.definition)())?;
        one_kind(&mut page, &definition);
    }
    labels(&mut page);
    Ok(page)
}

/// Lists the constants of `labels.rs` with their comments.
fn labels(page: &mut String) {
    let (mut rows, mut comment, mut names) = (String::new(), String::new(), Vec::new());
    for line in include_str!("labels.rs").lines() {
        comment.push_str(line.strip_prefix("///").unwrap_or_default());
        let constant = line
            .strip_prefix("pub const ")
            .and_then(|rest| rest.split_once(": &str = "));
        if let Some((constant, name)) = constant.filter(|_| !comment.is_empty()) {
            let name = name.trim_matches(['"', ';']);
            let _ = writeln!(rows, "| `{name}` |{} |", std::mem::take(&mut comment));
            names.push((format!("[`{constant}`]"), format!("`{name}`")));
        }
    }
    let rows = names.iter().fold(rows, |rows, (link, name)| rows.replace(link, name));
    let _ = write!(
        page,
        "\n## Labels and annotations\n\n| Name | Description |\n|---|---|\n{rows}"
    );
}

/// A row of a table, and the rules to list below it.
#[derive(Default)]
struct TableRow {
    rows: String,
    rules: String,
    kind: String,
    /// Objects of this kind whose fields are listed already, with their paths.
    listed: Vec<(Value, String)>,
}

fn one_kind(page: &mut String, definition: &Value) {
    let spec = &definition["spec"];
    let names = &spec["names"];
    let kind = names["kind"].as_str().unwrap_or_default();
    let schema = &spec["versions"][0]["schema"]["openAPIV3Schema"];
    let title = schema["properties"]["spec"]["description"].as_str().unwrap_or_default();
    let short = names["shortNames"][0].as_str();
    let short = short.map_or(String::new(), |short| format!(" Short name: `{short}`."));
    let _ = writeln!(page, "\n## {kind}\n\n{title}{short}");
    let mut all_rules = String::new();
    rules(&mut all_rules, "", schema);
    let mut listed = Vec::new();
    for section in ["spec", "status"] {
        let mut part = TableRow {
            kind: kind.to_owned(),
            listed,
            ..TableRow::default()
        };
        let top = &schema["properties"][section];
        rules(&mut part.rules, section, top);
        fields(&mut part, section, top);
        let _ = write!(
            page,
            "\n### {kind} {section}\n\n| Field | Type | Description |\n|---|---|---|\n{}",
            part.rows
        );
        all_rules.push_str(&part.rules);
        listed = part.listed;
    }
    if !all_rules.is_empty() {
        let _ = write!(
            page,
            "\n### Rules of {kind}\n\n| Field | Rule |\n|---|---|\n{all_rules}"
        );
    }
}

fn fields(part: &mut TableRow, path: &str, schema: &Value) {
    let required: Vec<_> = schema["required"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect();
    let properties = schema["properties"].as_object();
    for (name, field) in properties.into_iter().flatten() {
        let full = format!("{path}.{name}");
        let shown = full
            .split_once('.')
            .map_or(full.as_str(), |(_, shown)| shown)
            .to_owned();
        let elsewhere = elsewhere(part, name, field);
        let default = default_of(field, required.contains(&name.as_str()));
        let kind = format!(
            "{}{}",
            elsewhere.clone().unwrap_or_else(|| type_of(field)),
            bounds(field)
        );
        let comma = if default.is_empty() { "" } else { ", " };
        let _ = writeln!(
            part.rows,
            "| `{shown}` | {kind}{comma}{default} | {} |",
            text(&field["description"])
        );
        if elsewhere.is_none() {
            rules(&mut part.rules, &full, field);
            part.listed.push((contents(field), full.clone()));
            fields(part, &full, field);
            let items = &field["items"];
            if items.is_object() {
                rules(&mut part.rules, &format!("{full}[]"), items);
                fields(part, &format!("{full}[]"), items);
            }
        }
    }
}

/// Returns where the fields are documented, if not here.
fn elsewhere(part: &TableRow, name: &str, field: &Value) -> Option<String> {
    let has_fields = field["properties"].is_object() || field["items"]["properties"].is_object();
    if !has_fields {
        return None;
    }
    if OF_KUBERNETES.contains(&name) {
        return Some(format!("Kubernetes {}", type_of(field)));
    }
    let of_backups = OF_BACKUPS
        .iter()
        .find(|(key, _)| *key == name && part.kind != "EtcdBackup");
    let own = contents(field);
    let mut same = part.listed.iter().filter(|(listed, _)| *listed == own);
    let of_backups = of_backups.map(|(_, path)| format!("[{path}](#etcdbackup)"));
    of_backups.or_else(|| Some(format!("`{}`", same.next()?.1)))
}

fn contents(field: &Value) -> Value {
    ["properties", "items", "required", "x-kubernetes-validations"]
        .iter()
        .map(|key| field[key].clone())
        .collect()
}

fn rules(into: &mut String, path: &str, schema: &Value) {
    for rule in schema["x-kubernetes-validations"].as_array().into_iter().flatten() {
        let on_change = rule["rule"].as_str().is_some_and(|rule| rule.contains("oldSelf"));
        let when = if on_change { "On change: " } else { "" };
        let path = if path.is_empty() {
            rule["fieldPath"]
                .as_str()
                .map_or("the object", |field| field.trim_start_matches('.'))
        } else {
            path
        };
        let _ = writeln!(into, "| `{path}` | {when}{} |", text(&rule["message"]));
    }
}

fn type_of(field: &Value) -> String {
    let name = |one: &Value| one["type"].as_str().unwrap_or("any").to_owned();
    if field["x-kubernetes-int-or-string"] == true {
        return "integer or string".into();
    }
    if let Some(values) = field["enum"].as_array() {
        return values.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", ");
    }
    match (name(field).as_str(), &field["items"], &field["additionalProperties"]) {
        ("array", items, _) if items["type"] == "object" => "list".into(),
        ("array", items, _) => format!("list of {}", name(items)),
        ("object", _, values) if values.is_object() => format!("map of {}", name(values)),
        (plain, ..) => plain.to_owned(),
    }
}

/// Skips defaults that are objects, because their fields have defaults of their own.
fn default_of(field: &Value, required: bool) -> String {
    match &field["default"] {
        _ if required => "required".into(),
        Value::Null | Value::Object(_) => String::new(),
        empty if *empty == 0 || *empty == false => String::new(),
        Value::String(words) if words.is_empty() => String::new(),
        Value::String(words) => format!("default `{words}`"),
        other => format!("default `{other}`"),
    }
}

fn bounds(field: &Value) -> String {
    // Schemas contain whole numbers as floating-point bounds.
    let bound = |end: &str| {
        ["imum", "Length", "Items", "Properties"]
            .iter()
            .find_map(|of| field[format!("{end}{of}")].as_f64())
    };
    match (bound("min"), bound("max")) {
        (None, None) => String::new(),
        (Some(least), None) => format!(" (≥{least})"),
        (None, Some(most)) => format!(" (≤{most})"),
        (Some(least), Some(most)) => format!(" ({least}–{most})"),
    }
}

/// Returns one line without vertical bars, which would end a table cell.
fn text(value: &Value) -> String {
    value
        .as_str()
        .unwrap_or_default()
        .replace('\n', " ")
        .replace(" (RFC 3339)", "")
        .replace('|', "\\|")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_have_type_default_and_bounds() {
        let number = json!({"type": "integer", "default": 3, "minimum": 0, "maximum": 9.0});
        assert_eq!(
            (type_of(&number), default_of(&number, false), bounds(&number)),
            ("integer".into(), "default `3`".into(), " (0–9)".into())
        );
        let list = json!({"type": "array", "items": {"type": "string"}, "maxItems": 2});
        assert_eq!(
            (type_of(&list), bounds(&list)),
            ("list of string".into(), " (≤2)".into())
        );
        let word = json!({"type": "string", "enum": ["A", "B"], "default": "A"});
        assert_eq!(
            (default_of(&word, false), type_of(&word)),
            ("default `A`".into(), "A, B".into())
        );
        assert_eq!(default_of(&word, true), "required");
    }

    #[test]
    fn every_validation_message_is_documented() {
        let page = reference().unwrap();
        for message in [
            "volumes cannot shrink",
            "exactly one of s3, gcs, azure and volume",
            "at most 40 letters",
        ] {
            assert!(page.contains(message), "{message}");
        }
    }
}
