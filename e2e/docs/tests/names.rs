//! No name that users of an earlier version rely on is gone: fields of the CRDs and their values, columns, chart values,
//! flags, variables and metrics.
//!
//! `e2e/docs/released-names.txt` has the names of all releases. `TAFFRAIL_GENERATE=1` adds those that are new in this one.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use std::collections::BTreeSet;

use clap::CommandFactory;
use serde_json::Value;
use taffrail_crds::{KINDS, Kind};
use taffrail_e2e::requests::get;
use taffrail_e2e::{Member, program, restore};
use taffrail_e2e_docs::root;

type Names = BTreeSet<String>;

/// Adds a field of a schema and all fields below it. Elements of a list end with `[]`, values of a map with `{}`.
fn add_field(schema: &Value, field: &str, names: &mut Names) {
    names.insert(format!("{field} {}", schema["type"].as_str().unwrap_or("any")));
    for value in schema["enum"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
    {
        names.insert(format!("{field} accepts {value}"));
    }
    for (name, below) in schema["properties"].as_object().into_iter().flatten() {
        add_field(below, &format!("{field}.{name}"), names);
    }
    for (key, end) in [("items", "[]"), ("additionalProperties", "{}")] {
        if schema[key].is_object() {
            add_field(&schema[key], &format!("{field}{end}"), names);
        }
    }
}

fn add_kind(kind: &Kind, names: &mut Names) {
    let definition = serde_json::to_value((kind.definition)()).unwrap();
    for version in definition["spec"]["versions"].as_array().unwrap() {
        let of_kind = format!("{} {}", version["name"].as_str().unwrap(), kind.name);
        for (name, schema) in version["schema"]["openAPIV3Schema"]["properties"].as_object().unwrap() {
            add_field(schema, &format!("field {of_kind} {name}"), names);
        }
        for column in version["additionalPrinterColumns"].as_array().unwrap() {
            names.insert(format!("column {} {}", kind.name, column["name"].as_str().unwrap()));
        }
    }
}

fn add_values(values: &Value, value: &str, names: &mut Names) {
    names.insert(value.to_owned());
    for (name, below) in values.as_object().into_iter().flatten() {
        add_values(below, &format!("{value}.{name}"), names);
    }
}

fn add_command(command: &clap::Command, path: &str, names: &mut Names) {
    for argument in command.get_arguments() {
        names.extend(argument.get_long().map(|flag| format!("flag {path} --{flag}")));
        names.extend(
            argument
                .get_env()
                .map(|name| format!("variable {path} {}", name.display())),
        );
    }
    for below in command.get_subcommands() {
        add_command(below, &format!("{path}-{}", below.get_name()), names);
    }
}

/// Reads the manual pages of `taffrail`, which has a page for each subcommand.
fn add_manual(names: &mut Names) {
    let folder = tempfile::tempdir().unwrap();
    restore::run(program::taffrail(), &["manual-pages", folder.path().to_str().unwrap()]).success();
    for entry in std::fs::read_dir(folder.path()).unwrap() {
        let path = entry.unwrap().path();
        let command = path.file_stem().unwrap().to_str().unwrap();
        let page = std::fs::read_to_string(&path).unwrap().replace('\\', "");
        // The heading of a flag ends with its value, or with nothing.
        let headings = page
            .lines()
            .filter(|line| line.starts_with("fB-") && !line.contains("fR|"));
        let flags = headings.filter_map(|line| line.split("fB--").nth(1)?.split("fR").next());
        names.extend(flags.map(|flag| format!("flag {command} --{flag}")));
        let variables = page
            .split("[env: ")
            .skip(1)
            .filter_map(|rest| rest.split([']', '=']).next());
        names.extend(variables.map(|name| format!("variable {command} {name}")));
    }
}

async fn add_metrics(names: &mut Names) {
    let member = Member::builder().arg("--metrics=extensive").start().await;
    // One metric appears with the first read.
    member.range(get("k")).await;
    let page = member.http_get("/metrics").await.body;
    let types = page
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    names.extend(types.map(|name| format!("metric {name}")));
}

async fn names_of_today() -> Names {
    let mut names = Names::new();
    for kind in &KINDS {
        add_kind(kind, &mut names);
    }
    for chart in ["etcd-operator", "etcd-cluster"] {
        let text = std::fs::read_to_string(root().join("charts").join(chart).join("values.yaml")).unwrap();
        add_values(
            &serde_yaml_ng::from_str(&text).unwrap(),
            &format!("value {chart}"),
            &mut names,
        );
    }
    add_command(
        &taffrail_operator::args::Arguments::command(),
        "taffrail-operator",
        &mut names,
    );
    add_command(
        &taffrail_plugin::args::Arguments::command(),
        "kubectl-taffrail",
        &mut names,
    );
    add_manual(&mut names);
    add_metrics(&mut names).await;
    names
}

#[tokio::test]
async fn no_name_of_a_released_version_is_gone() {
    let file = root().join("e2e/docs/released-names.txt");
    let released: Names = std::fs::read_to_string(&file)
        .unwrap()
        .lines()
        .map(str::to_owned)
        .collect();
    let today = names_of_today().await;
    let gone: Vec<_> = released.difference(&today).collect();
    assert!(
        gone.is_empty(),
        "users rely on these names, so bring them back beside the new ones: {gone:#?}"
    );
    if std::env::var_os("TAFFRAIL_GENERATE").is_some() {
        let lines: Vec<_> = today.into_iter().collect();
        std::fs::write(&file, lines.join("\n") + "\n").unwrap();
    }
}
