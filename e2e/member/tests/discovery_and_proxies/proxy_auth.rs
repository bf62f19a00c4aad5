//! Users and certificates at a gRPC proxy.

use taffrail_e2e::certificates::{Authority, CertificateFiles, client};
use taffrail_e2e::child::Helper;
use taffrail_e2e::requests::{get, put, watch};
use taffrail_e2e::users::ROOT;
use taffrail_e2e::{Client, Member, assert_refusals, ports};

use crate::running_proxy::{proxy, proxy_of, until_watchers};

#[tokio::test]
async fn users_without_permission_do_not_share_the_watchers_of_others() {
    let member = Member::builder().arg("--bcrypt-cost=4").start().await;
    let proxy = proxy_of(&member).await;
    proxy.enable_auth(&[(ROOT, ROOT), ("nobody", "nobody")]).await;
    assert_refusals! { proxy.kv().range(get("k")) => InvalidArgument, "user name is empty"; }

    let root = proxy.log_in(ROOT).await;
    let mut streams = [root.watch().await, root.watch().await];
    for stream in &mut streams {
        assert!(!stream.create(watch("k", 0)).await.canceled);
    }
    let mut forbidden = proxy.log_in("nobody").await.watch().await;
    let refused = forbidden.create(watch("k", 0)).await;
    assert!(
        refused.canceled && refused.cancel_reason.contains("permission denied"),
        "{refused:?}"
    );
    let refused = proxy.watch().await.create(watch("k", 0)).await;
    assert!(refused.canceled, "{refused:?}");
    until_watchers(&member, 1).await;

    root.put(put("k", "v")).await;
    for stream in &mut streams {
        assert_eq!(stream.events(1).await.len(), 1);
    }
}

#[tokio::test]
async fn a_proxy_uses_tls_to_clients_and_to_members() {
    let (authority, files) = Authority::with_member_files();
    let config = client(&[&authority], Some(&authority.issue_local("client")));
    let member = Member::builder()
        .secure(config.clone())
        .flags(files.flags(""))
        .start()
        .await;
    let nameless = CertificateFiles::new(&authority.issue_local(""), &[&authority]);
    let flags = [&nameless.client_flags("")[..], &files.flags("")].concat();
    let proxy = proxy(&[member.address()], &flags).await;
    Client::secure(proxy.address(), config).put(put("k", "v")).await;
    assert_eq!(member.text("k").await.as_deref(), Some("v"));
    let without_certificate = Client::secure(proxy.address(), client(&[&authority], None));
    assert!(without_certificate.kv().range(get("k")).await.is_err());
}

#[tokio::test]
async fn a_proxy_refuses_to_start_with_the_certificate_of_a_user() {
    let authority = Authority::new("authority");
    let files = CertificateFiles::new(&authority.issue_local("root"), &[&authority]);
    let listen = format!("--listen-addr=127.0.0.1:{}", ports::free());
    let args = ["grpc-proxy".to_owned(), "start".to_owned(), listen];
    let exit = Helper::start(&[&args[..], &files.client_flags("")].concat())
        .exit()
        .await;
    assert_eq!(exit.code, Some(1));
    assert!(
        exit.log.contains("cert has non empty Common Name (root)"),
        "{}",
        exit.log
    );
}
