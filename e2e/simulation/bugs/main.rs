//! `cargo sim-bugs`: applies the patches of this folder to a copy of the sources, and runs the simulation of that copy.
//!
//! `cargo sim-bugs [NAME...]` looks for the bugs, and `cargo sim-bugs replay SEED --bug NAME` repeats a run.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};
use walkdir::WalkDir;

const PATCHES: &str = env!("CARGO_MANIFEST_DIR");

/// Texts by their path in the repository.
type Files = BTreeMap<PathBuf, String>;

fn root() -> PathBuf {
    Path::new(PATCHES).join("../../..")
}

fn main() -> Result<ExitCode> {
    // With a target folder of its own, no other build can take a part of this one for its own.
    let copy = root().join("target/bugs");
    update(&copy, patched()?)?;
    let args: Vec<_> = std::env::args().skip(1).collect();
    let is_replay = args.first().is_some_and(|word| word == "replay");
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(&copy).env("CARGO_TARGET_DIR", copy.join("target"));
    cargo.args(["run", "--release", "-p", "taffrail-simulation", "--"]);
    let status = cargo.args((!is_replay).then_some("bugs")).args(args).status()?;
    Ok(ExitCode::from(u8::from(!status.success())))
}

/// Writes only the files that differ, so that cargo builds nothing else again.
fn update(copy: &Path, mut patched: Files) -> Result<()> {
    let is_source = |entry: &walkdir::DirEntry| entry.file_name() != "target" && entry.file_name() != ".git";
    let copied = WalkDir::new(copy).into_iter().filter_entry(is_source).flatten();
    for entry in copied.filter(|entry| entry.file_type().is_file()) {
        if !root().join(entry.path().strip_prefix(copy)?).exists() {
            fs::remove_file(entry.path())?;
        }
    }
    for entry in WalkDir::new(root()).into_iter().filter_entry(is_source) {
        let entry = entry?;
        let path = entry.path().strip_prefix(root())?;
        if entry.file_type().is_dir() {
            fs::create_dir_all(copy.join(path))?;
        } else if entry.file_type().is_file() {
            let content = match patched.remove(path) {
                Some(text) => text.into_bytes(),
                None => fs::read(entry.path())?,
            };
            if fs::read(copy.join(path)).ok().as_ref() != Some(&content) {
                fs::write(copy.join(path), content)?;
            }
        }
    }
    Ok(())
}

/// Returns the files that the patches change.
fn patched() -> Result<Files> {
    let mut files = Files::new();
    for patch in WalkDir::new(PATCHES).max_depth(1).sort_by_file_name() {
        let patch = patch?.into_path();
        if patch.extension().is_some_and(|kind| kind == "patch" || kind == "diff") {
            let applied = apply(&fs::read_to_string(&patch)?, &mut files);
            applied.with_context(|| format!("{} no longer applies: adapt it to the code", patch.display()))?;
        }
    }
    Ok(files)
}

/// Applies a unified diff. A hunk is found by its text, so its line numbers need not be right.
fn apply(patch: &str, files: &mut Files) -> Result<()> {
    for part in patch.split("\n--- a/").skip(1) {
        let path = Path::new(part.lines().next().unwrap_or_default());
        let mut text = match files.remove(path) {
            Some(text) => text,
            None => fs::read_to_string(root().join(path)).with_context(|| path.display().to_string())?,
        };
        for hunk in part.split("\n@@").skip(1) {
            let without = |sign: char| {
                let lines = hunk.lines().skip(1).filter(|line| !line.starts_with(sign));
                Vec::from_iter(lines.map(|line| line.get(1..).unwrap_or_default())).join("\n")
            };
            let (before, after) = (without('+'), without('-'));
            let count = text.matches(&before).count();
            ensure!(count == 1, "{} has this {count} times:\n{before}", path.display());
            text = text.replace(&before, &after);
        }
        files.insert(path.to_owned(), text);
    }
    Ok(())
}

#[test]
fn every_patch_applies_and_plants_the_bug_of_its_name() {
    let code: String = patched().unwrap().into_values().collect();
    for file in fs::read_dir(PATCHES).unwrap() {
        if let Some(name) = file.unwrap().file_name().to_string_lossy().strip_suffix(".patch") {
            assert!(code.contains(&format!("planted(\"{name}\")")), "{name}");
        }
    }
}
