//! Discovery of the first members, the TCP gateway and the gRPC proxy.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod adopt;
mod adopt_faults;
mod discovery;
mod discovery_auth;
mod founder;
mod gateway;
mod list_and_watch;
mod proxy;
mod proxy_auth;
mod proxy_namespace;
mod proxy_watch;
mod running_proxy;
mod srv_records;
