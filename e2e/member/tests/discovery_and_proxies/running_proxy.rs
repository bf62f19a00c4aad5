//! A running gRPC proxy.

use taffrail_e2e::child::Helper;
use taffrail_e2e::{Client, Member, ports, wait};

/// Dereferences to a client of the proxy.
pub struct Proxy {
    client: Client,
    _process: Helper,
}

/// Starts a proxy and waits until it listens.
pub async fn proxy(endpoints: &[String], flags: &[String]) -> Proxy {
    let address = format!("127.0.0.1:{}", ports::free());
    let mut args = vec![
        "grpc-proxy".to_owned(),
        "start".to_owned(),
        format!("--endpoints={}", endpoints.join(",")),
        format!("--listen-addr={address}"),
        format!("--advertise-client-url={address}"),
    ];
    args.extend_from_slice(flags);
    let process = Helper::start(&args);
    process.until_logged("started gRPC proxy").await;
    Proxy {
        client: Client::new(address),
        _process: process,
    }
}

pub async fn proxy_of(member: &Member) -> Proxy {
    proxy(&[member.address()], &[]).await
}

/// Waits until the member has this number of watchers.
pub async fn until_watchers(member: &Client, count: i64) {
    let has_count = async || member.metric("etcd_debugging_mvcc_watcher_total").await == count;
    wait::until(&format!("{count} watchers"), has_count).await;
}

impl std::ops::Deref for Proxy {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}
