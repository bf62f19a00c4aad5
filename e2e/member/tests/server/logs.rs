//! Outputs and formats of the log.

use std::path::Path;

use taffrail_e2e::{Member, member::READY, requests, wait};

/// Returns names and contents of the files in a folder, sorted by name.
fn files(dir: &Path) -> Vec<(String, String)> {
    let entries = std::fs::read_dir(dir).unwrap().map(Result::unwrap);
    let mut files: Vec<_> = entries
        .map(|entry| {
            let text = std::fs::read(entry.path()).unwrap_or_default();
            let name = entry.file_name().to_string_lossy().into_owned();
            (name, String::from_utf8_lossy(&text).into_owned())
        })
        .collect();
    files.sort();
    files
}

#[tokio::test]
async fn all_outputs_receive_all_lines() {
    let dir = tempfile::tempdir().unwrap();
    let (a, b) = (dir.path().join("a.log"), dir.path().join("b.log"));
    let outputs = format!("--log-outputs=stderr,{},{}", a.display(), b.display());
    let mut member = Member::builder().arg(outputs).start().await;
    let log = member.terminate().await.log;
    let [(_, a), (_, b)] = &files(dir.path())[..] else {
        panic!("there should be two files");
    };
    assert_eq!(a, b);
    assert!(a.contains(READY) && a.contains("closed member"));
    assert!(a.lines().all(|line| log.contains(line)));
}

#[tokio::test]
async fn rotation_limits_the_size_of_files_and_loses_no_line() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("taffrail.log");
    let outputs = format!("--log-outputs=stderr,{}", file.display());
    let flags = [
        outputs.as_str(),
        "--enable-log-rotation",
        r#"--log-rotation-config-json={"maxsize": 1}"#,
        "--log-level=debug",
    ];
    let mut member = Member::builder().flags(flags).start().await;
    // At this level each request is logged with its key.
    let key = "k".repeat(3000);
    wait::until("two rotated files", async || {
        for _ in 0..20 {
            member.range(requests::get(key.clone())).await;
        }
        files(dir.path()).len() >= 3
    })
    .await;
    let log = member.terminate().await.log;
    let files = files(dir.path());
    let is_rotated = |name: &str| name.starts_with("taffrail-20") && name.ends_with(".log") && name.len() == 36;
    assert!(files.iter().all(|(name, _)| name == "taffrail.log" || is_rotated(name)));
    assert!(files.iter().all(|(_, text)| text.len() <= 1 << 20));
    let lines: usize = files.iter().map(|(_, text)| text.lines().count()).sum();
    assert_eq!(lines, log.lines().count());
}

#[tokio::test]
async fn invalid_flags_are_refused_with_etcds_texts() {
    for (flags, text) in [
        (
            "--log-outputs=default,stderr",
            "multi logoutput for \"default\" is not supported yet",
        ),
        ("--enable-log-rotation", "--log-outputs requires a single file path"),
        (
            "--enable-log-rotation --log-outputs=/tmp/a.log --log-rotation-config-json={",
            "improperly formatted log rotation config",
        ),
        ("--logger=capnslog", "--logger=capnslog is removed in v3.5"),
        (
            "--log-outputs=/no/such/folder/a.log",
            "--log-outputs=/no/such/folder/a.log cannot be written",
        ),
    ] {
        let exit = Member::builder().flags(flags.split(' ')).start_refused().await;
        assert_eq!(exit.code, Some(1));
        assert!(exit.log.contains(text), "{}", exit.log);
    }
}

#[tokio::test]
async fn the_console_format_is_not_json() {
    let member = Member::builder().arg("--log-format=console").start().await;
    let log = member.log();
    let line = log.lines().find(|line| line.contains(READY)).unwrap();
    assert!(line.contains("\tINFO\t"), "{line}");
}
