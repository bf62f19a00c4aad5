//! Finds typing errors in a target that cannot become part of a request. The library for stores panics on them.

use std::path::Path;

use taffrail_crds::BackupTarget;

use crate::mount_paths::text;
use crate::{Reason, WorkFailure};

pub(super) fn check(target: &BackupTarget, credentials: &Path) -> Result<(), WorkFailure> {
    if let Some(s3) = &target.s3 {
        name("s3.bucket", &s3.bucket)?;
        name("s3.region", s3.region.as_deref().unwrap_or_default())?;
        endpoint("s3.endpoint", s3.endpoint.as_deref())?;
        for key in ["accessKeyId", "secretAccessKey", "sessionToken"] {
            if text(credentials, key)?
                .is_some_and(|value| value.contains(|letter: char| letter.is_control() || letter == '\u{feff}'))
            {
                return invalid(format!(
                    "the key {key} of the Secret contains a line break or an invisible character: create the Secret with --from-literal"
                ));
            }
        }
    }
    if let Some(gcs) = &target.gcs {
        name("gcs.bucket", &gcs.bucket)?;
    }
    if let Some(azure) = &target.azure {
        name("azure.account", &azure.account)?;
        name("azure.container", &azure.container)?;
        endpoint("azure.endpoint", azure.endpoint.as_deref())?;
    }
    Ok(())
}

/// Ceph has `tenant:bucket`, and Azure `$root`.
fn name(field: &str, name: &str) -> Result<(), WorkFailure> {
    match name
        .chars()
        .find(|letter| !letter.is_ascii_alphanumeric() && !"-._:$".contains(*letter))
    {
        None => Ok(()),
        Some('/') => invalid(format!(
            "{field} is {name:?}: write only the name there, and folders in prefix"
        )),
        Some(letter) => invalid(format!(
            "{field} is {name:?}, but no such name contains {letter:?}: correct it"
        )),
    }
}

fn endpoint(field: &str, url: Option<&str>) -> Result<(), WorkFailure> {
    let is_valid = |url: &str| url.chars().all(|letter| letter.is_ascii_graphic()) && url::Url::parse(url).is_ok();
    match url {
        Some(url) if !is_valid(url) => invalid(format!("{field} is {url:?}, which is not a valid URL: correct it")),
        _ => Ok(()),
    }
}

fn invalid(message: String) -> Result<(), WorkFailure> {
    Err(WorkFailure::new(Reason::InvalidConfiguration, message))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn typing_errors_are_permanent_and_name_their_field() {
        let table = [
            (
                json!({"s3": {"bucket": "Old_style.name-1", "prefix": "Müller & Co/100%"}}),
                "key\r\n",
                "",
            ),
            (
                json!({"s3": {"bucket": "tenant:bucket", "endpoint": "http://[::1]:9000/"}}),
                "key",
                "",
            ),
            (json!({"s3": {"bucket": "Back ups"}}), "key", "s3.bucket"),
            (json!({"s3": {"bucket": "Bücket"}}), "key", "s3.bucket"),
            (
                json!({"s3": {"bucket": "s3://backups/prod"}}),
                "key",
                "folders in prefix",
            ),
            (
                json!({"s3": {"bucket": "abc", "region": "eu-west-1 "}}),
                "key",
                "s3.region",
            ),
            (
                json!({"s3": {"bucket": "abc", "endpoint": "http://127.0.0.1 :9000"}}),
                "key",
                "s3.endpoint",
            ),
            (json!({"s3": {"bucket": "abc"}}), "two\nlines", "accessKeyId"),
            (json!({"s3": {"bucket": "abc"}}), "\u{feff}notepad", "accessKeyId"),
            (json!({"gcs": {"bucket": "gs://abc"}}), "key", "gcs.bucket"),
            (
                json!({"azure": {"account": "abc", "container": "abc\n"}}),
                "key",
                "azure.container",
            ),
        ];
        let folder = tempfile::tempdir().unwrap();
        for (target, key, expected) in table {
            std::fs::write(folder.path().join("accessKeyId"), key).unwrap();
            match check(&serde_json::from_value(target.clone()).unwrap(), folder.path()) {
                Ok(()) => assert_eq!(expected, "", "{target}"),
                Err(failure) => assert!(
                    failure.permanent && !expected.is_empty() && failure.message.contains(expected),
                    "{failure}"
                ),
            }
        }
    }
}
