//! Discovery through an etcd that requires authentication.

use taffrail_e2e::Member;
use taffrail_e2e::certificates::{Authority, CertificateFiles, client};
use taffrail_e2e::users::ROOT;

use crate::discovery::{flags, set_size};
use crate::founder::start;

#[tokio::test]
async fn members_authenticate_with_certificates() {
    let (authority, files) = Authority::with_member_files();
    let own = CertificateFiles::new(&authority.issue_local("founder"), &[&authority]);
    let config = client(&[&authority], Some(&authority.issue_local("client")));
    let registry = Member::builder().secure(config).flags(files.flags("")).start().await;
    set_size(&registry, "1").await;
    let folder = tempfile::tempdir().unwrap();
    let mut flags = flags(&format!("https://{}", registry.address()));
    flags.extend(own.client_flags("discovery-"));
    let founder = start(folder.path(), "a", &flags);
    founder.until_ready().await;
    assert_eq!(founder.client.members().await.len(), 1);
}

#[tokio::test]
async fn members_authenticate_with_a_password() {
    let registry = Member::builder().arg("--bcrypt-cost=4").start().await;
    set_size(&registry, "1").await;
    registry.enable_auth(&[(ROOT, "secret")]).await;

    let folder = tempfile::tempdir().unwrap();
    let mut flags = flags(&registry.address());
    flags.extend(["--discovery-user=root", "--discovery-password=secret"].map(str::to_owned));
    let founder = start(folder.path(), "a", &flags);
    founder.until_ready().await;
    assert!(founder.process.log().contains(&founder.peer_url));
}
