//! An S3 server on this machine. Pods connect to it through the network of the nodes.

use std::net::{IpAddr, TcpListener};
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};
use tokio::process::{Child, Command};

use crate::command::{CommandError, expect_success, run};
use crate::{Namespace, Relay, wait};

/// Installed by e2e/operator/run. `TAFFRAIL_S3_SERVER` names another program.
const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/s3/bin/moto_server");
const BUCKET: &str = "backups";

/// The server and its content disappear when this is dropped.
pub struct Bucket {
    server: Child,
    host: IpAddr,
    endpoint: String,
}

impl Bucket {
    /// Starts a server with an empty bucket, and creates a Secret `keys` with its credentials in the namespace.
    pub async fn start(namespace: &Namespace) -> Self {
        let program = std::env::var("TAFFRAIL_S3_SERVER").unwrap_or_else(|_| PROGRAM.into());
        Self::served_by(namespace, &program, |host, port| format!("-H {host} -p {port}")).await
    }

    /// Like [`Self::start`], with rclone's S3 server, which checks signatures and stores files in `dir`.
    pub async fn start_rclone(namespace: &Namespace, dir: &Path) -> Self {
        let args = |host: IpAddr, port: &str| {
            format!(
                "serve s3 --config /dev/null --addr {host}:{port} --auth-key test,secret {}",
                dir.display()
            )
        };
        Self::served_by(namespace, "rclone", args).await
    }

    async fn served_by(namespace: &Namespace, program: &str, args: impl Fn(IpAddr, &str) -> String) -> Self {
        let host = namespace.kubernetes.address_of_this_machine().await;
        let unused = TcpListener::bind((host, 0)).and_then(|listener| listener.local_addr());
        let port = unused.expect("a port is free").port().to_string();
        let mut command = Command::new(program);
        command.args(args(host, &port).split_whitespace()).kill_on_drop(true);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let bucket = Self {
            server: command.spawn().expect("e2e/operator/run has installed the S3 server"),
            host,
            endpoint: format!("http://{host}:{port}"),
        };
        let url = format!("{}/{BUCKET}", bucket.endpoint);
        wait::until("the S3 server answers", async || {
            curl(&["-X", "PUT", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", &url])
                .await
                .ok()
        })
        .await;
        bucket.create_secret(namespace).await;
        bucket
    }

    pub async fn create_secret(&self, namespace: &Namespace) {
        let credentials = json!({"accessKeyId": "test", "secretAccessKey": "secret"});
        namespace.apply_secret("keys", credentials).await;
    }

    /// Returns the `spec.target` of a backup.
    pub fn target(&self) -> Value {
        target(BUCKET, &self.endpoint)
    }

    /// Runs a command of the plugin on a folder, with credentials in the environment.
    pub async fn plugin(&self, command: &str, folder: &str, args: &[&str]) -> String {
        let endpoint = format!("AWS_ENDPOINT_URL={}", self.endpoint);
        let plugin = taffrail_e2e::program::profile_dir()
            .join("kubectl-taffrail")
            .display()
            .to_string();
        let location = format!("s3://{BUCKET}/{folder}");
        let words = [
            "AWS_ACCESS_KEY_ID=test",
            "AWS_SECRET_ACCESS_KEY=secret",
            &endpoint,
            &plugin,
            command,
            &location,
        ];
        expect_success(run("env", &[&words, args].concat(), None).await)
    }

    /// Returns a target with a bucket that does not exist.
    pub fn missing_target(&self) -> Value {
        target("nowhere", &self.endpoint)
    }

    /// Returns a target that is reached through a relay.
    pub fn target_via(&self, relay: &Relay) -> Value {
        target(BUCKET, &format!("http://{}", relay.address))
    }

    pub async fn relay(&self) -> Relay {
        let server = self.endpoint.trim_start_matches("http://").to_owned();
        Relay::start(self.host, server).await.expect("a port is free")
    }

    /// Returns the keys of all objects.
    pub async fn keys(&self) -> Vec<String> {
        let list = expect_success(curl(&[&format!("{}/{BUCKET}?list-type=2", self.endpoint)]).await);
        let keys = list
            .split("<Key>")
            .skip(1)
            .filter_map(|rest| rest.split("</Key>").next());
        keys.map(str::to_owned).collect()
    }

    pub async fn upload(&self, key: &str, file: &Path) {
        expect_success(curl(&["-T", &file.display().to_string(), &self.url(key)]).await);
    }

    /// Flips a bit in the middle of an object.
    pub async fn corrupt(&self, key: &str) {
        let folder = tempfile::tempdir().expect("a temporary folder can be created");
        let file = folder.path().join("object");
        expect_success(curl(&["-o", &file.display().to_string(), &self.url(key)]).await);
        let mut bytes = std::fs::read(&file).expect("the object was downloaded");
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&file, bytes).expect("the file is writable");
        self.upload(key, &file).await;
    }

    /// Lets the server accept connections without answering, until [`Bucket::resume`].
    pub async fn pause(&self) {
        self.signal("STOP").await;
    }

    pub async fn resume(&self) {
        self.signal("CONT").await;
    }

    async fn signal(&self, signal: &str) {
        let pid = self.server.id().expect("the server is running").to_string();
        expect_success(run("kill", &["-s", signal, &pid], None).await);
    }

    fn url(&self, key: &str) -> String {
        format!("{}/{BUCKET}/{key}", self.endpoint)
    }
}

fn target(bucket: &str, endpoint: &str) -> Value {
    json!({"s3": {"bucket": bucket, "endpoint": endpoint, "forcePathStyle": true,
                  "credentialsSecretRef": {"name": "keys"}}})
}

/// Signs requests, because the server rejects anonymous ones.
async fn curl(args: &[&str]) -> Result<String, CommandError> {
    let signed = [
        "-sSf",
        "--max-time",
        "60",
        "--aws-sigv4",
        "aws:amz:us-east-1:s3",
        "--user",
        "test:secret",
    ];
    run("curl", &[&signed, args].concat(), None).await
}
