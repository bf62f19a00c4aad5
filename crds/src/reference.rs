//! Generates the API reference as a page, from the same definitions as the YAML.

use std::fmt::Write;

use serde_json::Value;

use crate::{GROUP, KINDS, VERSION};

/// Fields that Kubernetes documents itself.
const OF_KUBERNETES: [(&str, &str); 6] = [
    ("imagePullSecrets", "`imagePullSecrets` of a Kubernetes PodSpec"),
    ("affinity", "`affinity` of a Kubernetes PodSpec"),
    ("resources", "`resources` of a Kubernetes container"),
    ("tolerations", "`tolerations` of a Kubernetes PodSpec"),
    (
        "topologySpreadConstraints",
        "`topologySpreadConstraints` of a Kubernetes PodSpec",
    ),
    (
        "conditions",
        "the Kubernetes API conventions: type, status, reason, message, lastTransitionTime",
    ),
];
/// Fields with the same contents as those of an EtcdBackup.
const OF_BACKUPS: [(&str, &str); 4] = [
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
         fields that are not marked as required.\n"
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
            "\n### {kind} {section}\n\n| Field | Type | Default | Bounds | Description |\n|---|---|---|---|---|\n{}",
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
        let description = [text(&field["description"]), elsewhere.clone().unwrap_or_default()];
        let default = default_of(field, required.contains(&name.as_str()));
        let (kind, bounds) = (type_of(field), bounds(field));
        let said = description
            .iter()
            .filter(|text| !text.is_empty())
            .cloned()
            .collect::<Vec<_>>()
            .join(" ");
        let _ = writeln!(part.rows, "| `{shown}` | {kind} | {default} | {bounds} | {said} |");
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
    let find = |table: &[(&str, &'static str)]| table.iter().find(|(key, _)| *key == name).map(|(_, says)| *says);
    if !has_fields {
        return None;
    }
    if let Some(says) = find(&OF_KUBERNETES) {
        return Some(format!("See {says}."));
    }
    let of_backups = find(&OF_BACKUPS).filter(|_| part.kind != "EtcdBackup");
    let own = contents(field);
    let mut same = part.listed.iter().filter(|(listed, _)| *listed == own);
    let of_backups = of_backups.map(|says| format!("See {says} of [EtcdBackup](#etcdbackup-spec)."));
    of_backups.or_else(|| Some(format!("Same fields as `{}`.", same.next()?.1)))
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
    match (name(field).as_str(), &field["items"], &field["additionalProperties"]) {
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
        Value::String(words) if words.is_empty() => String::new(),
        Value::String(words) => format!("`{words}`"),
        other => format!("`{other}`"),
    }
}

fn bounds(field: &Value) -> String {
    let mut all = Vec::new();
    // Schemas contain whole numbers as floating-point bounds.
    let number = |key: &str| field[key].as_f64().map(|bound| bound.to_string());
    let range = |least: &str, most: &str, of: &str| match (number(least), number(most)) {
        (None, None) => None,
        (Some(least), None) => Some(format!("at least {least}{of}")),
        (None, Some(most)) => Some(format!("at most {most}{of}")),
        (Some(least), Some(most)) => Some(format!("{least} to {most}{of}")),
    };
    let values = field["enum"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let values: Vec<_> = values.map(|value| format!("`{value}`")).collect();
    all.extend((!values.is_empty()).then(|| values.join(", ")));
    all.extend(range("minimum", "maximum", ""));
    all.extend(range("minLength", "maxLength", " characters"));
    all.extend(range("minItems", "maxItems", " items"));
    all.extend(range("minProperties", "maxProperties", " entries"));
    all.join("; ")
}

/// Returns one line without vertical bars, which would end a table cell.
fn text(value: &Value) -> String {
    value
        .as_str()
        .unwrap_or_default()
        .replace('\n', " ")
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
            ("integer".into(), "`3`".into(), "0 to 9".into())
        );
        let list = json!({"type": "array", "items": {"type": "string"}, "maxItems": 2});
        assert_eq!(
            (type_of(&list), bounds(&list)),
            ("list of string".into(), "at most 2 items".into())
        );
        let word = json!({"type": "string", "enum": ["A", "B"], "default": "A"});
        assert_eq!(
            (default_of(&word, false), bounds(&word)),
            ("`A`".into(), "`A`, `B`".into())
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
