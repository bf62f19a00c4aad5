//! Runs Prometheus from Debian's package on this machine.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::command::run;
use crate::wait;

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The process is killed when this is dropped.
pub struct Prometheus {
    url: String,
    _process: Child,
    _folder: TempDir,
}

impl Prometheus {
    /// Panics if `config` is invalid. `port` must be free.
    pub async fn start(config: &str, port: u16) -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder can be created");
        let path = |name: &str| folder.path().join(name).display().to_string();
        std::fs::write(path("prometheus.yml"), config).expect("the temporary folder is writable");
        let checked = run("promtool", &["check", "config", &path("prometheus.yml")], None).await;
        checked.expect("the configuration is valid");
        let address = format!("127.0.0.1:{port}");
        let process = Command::new("prometheus")
            .arg(format!("--config.file={}", path("prometheus.yml")))
            .arg(format!("--storage.tsdb.path={}", path("tsdb")))
            .arg(format!("--web.listen-address={address}"))
            .stderr(std::process::Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .expect("Debian's package prometheus is installed");
        let prometheus = Self {
            url: format!("http://{address}"),
            _process: process,
            _folder: folder,
        };
        let ready = async || prometheus.get("/-/ready", &[]).await;
        wait::until_within("Prometheus is ready", START_TIMEOUT, ready).await;
        prometheus
    }

    async fn get(&self, path: &str, parameters: &[(&str, &str)]) -> Option<String> {
        let url = format!("{}{path}", self.url);
        let parameters: Vec<String> = parameters
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let mut args = vec!["-sG", "--max-time", "30", &url];
        parameters.iter().for_each(|one| args.extend(["--data-urlencode", one]));
        run("curl", &args, None).await.ok()
    }

    /// Returns the field `data` of the response. Panics if the request is rejected.
    pub async fn api(&self, path: &str, parameters: &[(&str, &str)]) -> Value {
        let text = self.get(path, parameters).await.expect("Prometheus answers");
        let response: Value = serde_json::from_str(&text).expect("the response is JSON");
        assert_eq!(response["status"], "success", "{parameters:?}: {response}");
        response["data"].clone()
    }

    /// Returns the current series of an expression.
    pub async fn query(&self, expression: &str) -> Vec<Value> {
        let data = self.api("/api/v1/query", &[("query", expression)]).await;
        data["result"].as_array().cloned().unwrap_or_default()
    }

    /// Returns the series of the last `seconds`, with one value per second.
    pub async fn range(&self, expression: &str, seconds: u64) -> Vec<Value> {
        let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        let now = since_epoch.map_or(0, |duration| duration.as_secs());
        let (start, end) = ((now - seconds).to_string(), now.to_string());
        let parameters = [("query", expression), ("start", &start), ("end", &end), ("step", "1")];
        let data = self.api("/api/v1/query_range", &parameters).await;
        data["result"].as_array().cloned().unwrap_or_default()
    }

    pub fn file(path: &Path) -> String {
        std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    }
}
