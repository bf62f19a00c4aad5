//! Reads from the CRDs which rules a spec must follow.

use serde_json::Value;
use taffrail_crds::KINDS;

use crate::api_server::{CRDS, Refusal};

/// A limit or a validation rule of a field.
#[derive(Debug)]
pub struct Rule {
    /// Like in [`Refusal`], with `*` for every index.
    field: String,
    /// Part of the message if the rule is broken.
    message: String,
}

impl Rule {
    pub fn is_broken_by(&self, refusal: &Refusal) -> bool {
        refusal.says(&self.message) && place_of_type(&without_indexes(&refusal.field)) == place_of_type(&self.field)
    }
}

/// Returns the same place for all fields of a type that is used several times, because one test covers all of them.
fn place_of_type(field: &str) -> String {
    let places = [
        ("tls.peer", "tls.client"),
        ("spec.template.", "spec."),
        ("spec.bootstrap.restore.source.object.target", "spec.target"),
        ("spec.bootstrap.restore.source.folder.target", "spec.target"),
        ("spec.bootstrap.restore.source.object.encryption", "spec.encryption"),
        ("spec.bootstrap.restore.source.folder.encryption", "spec.encryption"),
        ("spec.bootstrap.restore.pod", "spec.pod"),
        ("spec.bootstrap.adopt.cluster", "spec.bootstrap.restore.source.cluster"),
    ];
    let replace = |field: String, (from, to): &(&str, &str)| field.replace(from, to);
    places.iter().fold(field.to_owned(), replace)
}

/// Replaces the index in `a[3].b` by `*`.
fn without_indexes(field: &str) -> String {
    let mut parts = field.split('[');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |result, part| {
        result + "[*]" + part.split_once(']').map_or("", |(_, rest)| rest)
    })
}

/// Returns the rules for the specs that users write, except for fields that Kubernetes defines.
pub fn rules() -> Vec<Rule> {
    let mut rules = Vec::new();
    for kind in KINDS.iter().filter(|kind| kind.name != "EtcdMember") {
        let text = std::fs::read_to_string(format!("{CRDS}/{}", kind.file)).expect("the CRD is readable");
        let definition: Value = serde_yaml_ng::from_str(&text).expect("the CRD is valid YAML");
        let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        collect(&schema["properties"]["spec"], "spec", &mut rules);
    }
    rules
}

fn collect(schema: &Value, field: &str, rules: &mut Vec<Rule>) {
    let mut add = |field: &str, message: String| {
        let field = field.to_owned();
        rules.push(Rule { field, message });
    };
    for rule in schema["x-kubernetes-validations"].as_array().into_iter().flatten() {
        add(
            field,
            rule["message"].as_str().expect("every rule has a message").to_owned(),
        );
    }
    for (limit, message) in [
        ("minimum", "greater than or equal to #"),
        ("maximum", "less than or equal to #"),
        ("minLength", "at least # chars long"),
        ("maxLength", "may not be more than #"),
        ("maxItems", "must have at most # items"),
        ("maxProperties", "must have at most # items"),
    ] {
        if let Some(number) = schema[limit].as_f64() {
            add(field, message.replace('#', &number.to_string()));
        }
    }
    if schema["enum"].is_array() {
        add(field, "Unsupported value".to_owned());
    }
    for name in schema["required"].as_array().into_iter().flatten() {
        let name = name.as_str().unwrap_or_default();
        add(&format!("{field}.{name}"), "Required value".to_owned());
    }
    for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
        if !is_from_kubernetes(field, name) {
            collect(inner, &format!("{field}.{name}"), rules);
        }
    }
    if schema["items"].is_object() {
        collect(&schema["items"], &format!("{field}[*]"), rules);
    }
}

fn is_from_kubernetes(field: &str, name: &str) -> bool {
    let names = [
        "affinity",
        "imagePullSecrets",
        "resources",
        "tolerations",
        "topologySpreadConstraints",
    ];
    (field == "spec" || field == "spec.podTemplate" || field.ends_with(".pod")) && names.contains(&name)
}
