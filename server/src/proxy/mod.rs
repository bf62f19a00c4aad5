//! The proxies: `taffrail gateway start` copies bytes, `taffrail grpc-proxy start` handles calls.

mod gateway;
mod grpc_proxy;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::{ArgAction, Args, Subcommand};

use crate::bootstrap::srv::{ClientQuery, SrvEndpoint};
use crate::telemetry;

pub use grpc_proxy::MovableProxy;

#[derive(Subcommand)]
pub enum ProxyCommand {
    /// gateway related command
    #[command(subcommand)]
    Gateway(GatewayCommand),
    /// grpc-proxy related command
    #[command(subcommand)]
    GrpcProxy(GrpcProxyCommand),
}

#[derive(Subcommand)]
pub enum GatewayCommand {
    /// start the gateway
    Start(gateway::Start),
}

#[derive(Subcommand)]
pub enum GrpcProxyCommand {
    /// start the grpc proxy
    Start(Box<grpc_proxy::Start>),
}

/// The flags that both proxies have.
#[derive(Args)]
struct ProxyArgs {
    /// Address to listen on
    #[arg(long, default_value = "127.0.0.1:23790")]
    listen_addr: String,
    /// Addresses of the members, comma-separated
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:2379")]
    endpoints: Vec<String>,
    /// Domain whose SRV records name the members
    #[arg(long, default_value = "")]
    discovery_srv: String,
    /// Suffix of the SRV service
    #[arg(long, default_value = "")]
    discovery_srv_name: String,
    /// Accept SRV records without verifying the members they name
    #[arg(long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_value_t = false, default_missing_value = "true")]
    insecure_discovery: bool,
}

impl ProxyArgs {
    /// Returns the members that SRV records name, or nothing without a domain.
    async fn discover(&self, authorities: &str) -> Result<Vec<SrvEndpoint>> {
        let query = ClientQuery {
            domain: &self.discovery_srv,
            suffix: &self.discovery_srv_name,
            insecure: self.insecure_discovery,
            authorities,
        };
        query.look_up().await
    }
}

/// Runs until it is stopped by a signal.
pub fn run(command: ProxyCommand) -> ExitCode {
    telemetry::exit_code(match command {
        ProxyCommand::Gateway(GatewayCommand::Start(start)) => {
            telemetry::start_plain_log(false);
            block_on(gateway::serve(start))
        }
        ProxyCommand::GrpcProxy(GrpcProxyCommand::Start(start)) => {
            telemetry::start_plain_log(start.debug);
            grpc_proxy::check(&start).and_then(|()| block_on(grpc_proxy::serve(&start)))
        }
    })
}

pub fn block_on(proxy: impl Future<Output = Result<()>>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let result = runtime.block_on(proxy);
    runtime.shutdown_timeout(Duration::from_secs(1));
    result
}

/// Splits an address into host and port.
fn split(address: &str) -> Result<(&str, u16)> {
    let (host, port) = address
        .rsplit_once(':')
        .with_context(|| format!("address {address}: missing port"))?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let port = port.parse();
    Ok((host, port.with_context(|| format!("address {address}: invalid port"))?))
}
