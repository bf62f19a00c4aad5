//! Whoever searches the manual for an error text finds it.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use std::collections::BTreeSet;

use taffrail_e2e_docs::{files, root, user_pages};

/// Returns the texts of the errors in `api/src/status.rs`: the string literals before its functions.
fn error_texts() -> BTreeSet<String> {
    let source = std::fs::read_to_string(root().join("server/api/src/status.rs")).unwrap();
    let (table, _) = source.split_once("pub(crate) fn apply(").unwrap();
    let mut texts = BTreeSet::new();
    for line in table.lines().filter(|line| !line.trim_start().starts_with("//")) {
        let Some((begin, end)) = line.find('"').zip(line.rfind('"')).filter(|(begin, end)| begin < end) else {
            continue;
        };
        let text = line[begin + 1..end].replace("\\\"", "\"");
        texts.extend((!text.ends_with(": ")).then_some(text));
    }
    texts
}

#[test]
fn every_error_text_of_members_is_on_the_page_about_errors() {
    let page = std::fs::read_to_string(root().join("docs/operations/errors.md")).unwrap();
    let texts = error_texts();
    assert!(texts.len() > 60, "{texts:?}");
    let missing: Vec<_> = texts.iter().filter(|text| !page.contains(text.as_str())).collect();
    assert!(
        missing.is_empty(),
        "docs/operations/errors.md does not explain {missing:?}"
    );
}

/// Words in the operator's code that look like reasons, but are other values.
const NO_REASONS: &str = "Always BeforeQuorumRecovery Certificate ClusterIP ClusterRole ContainerCreating \
    CreateContainerConfigError DisruptionTarget ErrImageNeverPull FailJob FallbackToLogsOnError InvalidImageName Never \
    OnFailure OnRootMismatch Opaque Pod PodDisruptionBudget PodInitializing PodScheduled ReadWriteOnce Recreate \
    RetentionApplied Role RuntimeDefault ScheduleAnyway ServiceAccount";

fn is_camel_case(word: &str) -> bool {
    matches!(word.as_bytes(), [b'A'..=b'Z', b'a'..=b'z', rest @ ..] if rest.iter().all(u8::is_ascii_alphabetic))
}

/// Returns the string literals in CamelCase, and the variants of the enums that become reasons.
fn reasons() -> BTreeSet<String> {
    let mut reasons = BTreeSet::new();
    let sources = files("operator/src", ".rs")
        .into_iter()
        .chain(files("operator/worker/src", "failure.rs"));
    for source in sources.filter(|source| !source.path.to_string_lossy().contains("test")) {
        let code = source.text.split("mod tests {").next().unwrap();
        let enums = ["pub enum Reason {", "pub enum Phase {"].map(|start| code.split_once(start));
        let variants = enums
            .into_iter()
            .flatten()
            .flat_map(|(_, rest)| rest.lines().take_while(|line| *line != "}"));
        let words = code
            .split('"')
            .chain(variants.map(|line| line.trim_matches([' ', ','])));
        reasons.extend(words.filter(|word| is_camel_case(word)).map(str::to_owned));
    }
    reasons
}

/// The tests of the chart do the same for alerts.
#[test]
fn every_reason_of_the_operator_is_in_the_manual() {
    let pages = user_pages();
    let texts = pages.iter().map(|page| page.text.as_str()).chain([NO_REASONS]);
    let known: BTreeSet<_> = texts
        .flat_map(|text| text.split(|letter: char| !letter.is_ascii_alphabetic()))
        .collect();
    let reasons = reasons();
    assert!(
        ["VersionSkew", "NoSuchBucket", "Repairing"]
            .iter()
            .all(|one| reasons.contains(*one))
    );
    let missing: Vec<_> = reasons
        .iter()
        .filter(|reason| !known.contains(reason.as_str()))
        .collect();
    assert!(
        missing.is_empty(),
        "docs/operations/reasons.md does not explain {missing:?}"
    );
}
