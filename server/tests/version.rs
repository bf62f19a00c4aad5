//! Because this package has an integration test, cargo builds the binary together with all tests. The end-to-end tests
//! then find it up to date.

use std::process::Command;

#[test]
fn the_binary_reports_its_version_as_etcd_does() {
    let output = Command::new(env!("CARGO_BIN_EXE_taffrail"))
        .arg("--version")
        .output()
        .unwrap();
    assert!(
        output.status.success() && output.stdout.starts_with(b"etcd Version: 3."),
        "{output:?}"
    );
}
