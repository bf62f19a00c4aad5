//! Clients list and then watch, as informers do, through a port whose connection to the cluster keeps breaking.

use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use taffrail_e2e::calls::revision;
use taffrail_e2e::relay::Relay;
use taffrail_e2e::requests::{put, range, watch_range};
use taffrail_e2e::{Client, is_thorough, ports, wait};

use crate::adopt::{Clusters, LEVEL, UNCONFIRMED, adopt, clusters, programs};
use crate::running_proxy::proxy;

const CLIENTS: usize = 40;
const LISTS_BETWEEN_BREAKS: usize = 130;

#[tokio::test]
#[ignore = "needs etcd"]
async fn no_event_is_lost_between_a_list_and_its_watch() {
    for programs in programs() {
        let Clusters { old, new } = &clusters(&programs).await;
        let network = Relay::on_loopback(old.address()).await;
        let address = format!("127.0.0.1:{}", ports::free());
        let adopt = adopt(
            &network.address,
            &new.address(),
            &[UNCONFIRMED, &format!("--listen-addr={address}")],
        );
        adopt.until_logged(LEVEL).await;
        list_and_watch(&Client::new(address), &network, old).await;
        drop(adopt);
        let proxy = proxy(std::slice::from_ref(&network.address), &[]).await;
        list_and_watch(&proxy, &network, old).await;
        println!("no event is lost in front of {}", programs.old.display());
    }
}

async fn list_and_watch(port: &Client, network: &Relay, member: &Client) {
    let lists = Cell::new(0);
    let listing = join_all((0..CLIENTS).map(|_| async {
        // This library closes a connection after about a thousand streams that were dropped while they received.
        let port = Client::new(port.address());
        while lists.get() < if is_thorough() { 10_000 } else { 400 } {
            let list = wait::until("a list", async || port.kv().range(range("lw/", "lw0")).await.ok()).await;
            let next = revision(&list.get_ref().header) + 1;
            let mut stream = port.watch().await;
            stream.create(watch_range("lw/", "lw0", next)).await;
            if lists.replace(lists.get() + 1) % LISTS_BETWEEN_BREAKS == CLIENTS {
                network.cut();
                tokio::time::sleep(Duration::from_millis(10)).await;
                network.resume();
            }
            assert_eq!(stream.revisions(3).await[..3], [next, next + 1, next + 2]);
        }
    }));
    let writing = async {
        for number in 0.. {
            member.put(put(format!("lw/{}", number % 10), "")).await;
        }
    };
    tokio::select! {
        _ = listing => {}
        () = writing => {}
    }
}
