//! Answers the member list with the proxies instead of the members behind them.

use std::sync::Arc;

use axum::http::{Request, Response};
use serde::Deserialize;
use taffrail_client::{EtcdClient, after_prefix};
use taffrail_proto::etcdserverpb::kv_client::KvClient;
use taffrail_proto::etcdserverpb::{Member, MemberListRequest, MemberListResponse, RangeRequest};
use tonic::Status;
use tonic::body::Body;

use super::relay::unary;

/// What the proxy reports as the members of the cluster.
#[derive(Debug, Clone)]
pub struct Advertised {
    pub url: String,
    /// The key prefix under which the proxies register themselves; may be empty.
    pub prefix: String,
}

/// The value of a registration (etcd naming/endpoints). Its metadata is JSON within a string.
#[derive(Deserialize)]
struct RegisteredProxy {
    #[serde(rename = "Addr")]
    address: String,
    #[serde(rename = "Metadata", default)]
    metadata: serde_json::Value,
}

#[derive(Deserialize, Default)]
struct RegisteredMetadata {
    #[serde(default)]
    name: String,
}

pub async fn list(advertised: Arc<Advertised>, remote: Arc<EtcdClient>, request: Request<Body>) -> Response<Body> {
    let answer = |_: tonic::Request<MemberListRequest>| {
        let (advertised, remote) = (advertised.clone(), remote.clone());
        async move {
            let members = members(&advertised, &remote).await?;
            Ok(tonic::Response::new(MemberListResponse { header: None, members }))
        }
    };
    unary(request, answer).await
}

/// Returns all registered proxies, or only this one if there are none.
async fn members(advertised: &Advertised, remote: &EtcdClient) -> Result<Vec<Member>, Status> {
    let mut members = Vec::new();
    if !advertised.prefix.is_empty() {
        members = registered(advertised, remote).await?;
    }
    if members.is_empty() {
        members.push(member(host_name(), advertised.url.clone()));
    }
    Ok(members)
}

async fn registered(advertised: &Advertised, remote: &EtcdClient) -> Result<Vec<Member>, Status> {
    let prefix = format!("{}/", advertised.prefix);
    let request = RangeRequest::new(prefix.clone(), after_prefix(prefix.as_bytes()));
    let call = |authenticated| {
        let request = request.clone();
        async move { KvClient::new(authenticated).range(request).await }
    };
    let found = remote.request(call).await?;
    Ok(found.kvs.iter().filter_map(|pair| entry(&pair.value)).collect())
}

fn entry(value: &[u8]) -> Option<Member> {
    let RegisteredProxy { address, metadata } = serde_json::from_slice(value).ok()?;
    let metadata: RegisteredMetadata = serde_json::from_str(metadata.as_str().unwrap_or_default()).unwrap_or_default();
    Some(member(metadata.name, address))
}

fn member(name: String, url: String) -> Member {
    Member {
        name,
        client_ur_ls: vec![url],
        ..Member::default()
    }
}

/// Returns the host name from the kernel.
pub fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname");
    name.map_or(String::new(), |name| name.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_those_of_etcds_resolver() {
        let value = r#"{"Op":0,"Addr":"127.0.0.1:23790","Metadata":"{\"name\":\"host\"}"}"#;
        let read = entry(value.as_bytes()).expect("an entry");
        assert_eq!(
            (read.name.as_str(), read.client_ur_ls),
            ("host", vec!["127.0.0.1:23790".to_owned()])
        );
        assert_eq!(entry(b"other"), None);
    }
}
