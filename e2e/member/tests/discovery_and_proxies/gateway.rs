//! The TCP gateway: one address for all members.

use taffrail_e2e::child::Helper;
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{get, put};
use taffrail_e2e::{Client, ports, wait};

fn start(endpoints: &[String], port: u16) -> Helper {
    Helper::start(&[
        "gateway".to_owned(),
        "start".to_owned(),
        format!("--endpoints={}", endpoints.join(",")),
        format!("--listen-addr=127.0.0.1:{port}"),
        "--retry-delay=50ms".to_owned(),
    ])
}

#[tokio::test]
async fn clients_are_connected_to_another_member_when_theirs_dies() {
    let mut cluster = LocalCluster::three().await;
    let port = ports::free();
    let gateway = start(&cluster.client_urls(), port);
    gateway.until_logged("ready to proxy client requests").await;
    let client = Client::new(format!("127.0.0.1:{port}"));
    client.put(put("k", "v")).await;

    let connected = client.member_id().await;
    let mut member = 0;
    while cluster.client(member).member_id().await != connected {
        member += 1;
    }
    cluster.kill(member);
    wait::until("another member", async || {
        let found = client.kv().range(get("k")).await.ok()?;
        (found.get_ref().kvs.len() == 1).then_some(())
    })
    .await;
    for _ in 0..4 {
        Client::new(client.address()).status().await;
    }
    gateway.until_logged("deactivated endpoint").await;
    cluster.run(member);
    gateway.until_logged("\"activated\"").await;
}

#[tokio::test]
async fn a_gateway_with_itself_as_endpoint_does_not_start() {
    let port = ports::free();
    let exit = start(&[format!("localhost:{port}")], port).exit().await;
    assert_eq!(exit.code, Some(1));
    let text = "should not resolve to the gateway listen addr";
    assert!(exit.log.contains(text), "{}", exit.log);
}

#[tokio::test]
async fn help_and_wrong_flags_have_the_exit_codes_of_etcd() {
    let run = async |args: &str| {
        Helper::start(&args.split(' ').map(str::to_owned).collect::<Vec<_>>())
            .exit()
            .await
    };
    assert_eq!(run("gateway start --bogus").await.code, Some(1));
    assert_eq!(run("gateway").await.code, Some(0));
    let help = run("gateway start --help").await;
    assert_eq!(help.code, Some(0));
    assert!(help.log.contains("--retry-delay"), "{}", help.log);
}
