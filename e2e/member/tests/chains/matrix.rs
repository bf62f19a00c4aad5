//! Generates the descriptions of chains from their attributes.

use std::collections::BTreeSet;

/// `{}` marks the certificate that gets the attributes. The first two are not in the trusted CA file.
const POSITIONS: [&str; 6] = [
    "leaf {} < root",
    "leaf < ca {} < root",
    "leaf < ca < ca {} < root",
    "leaf < root {}",
    "leaf < ca < root {}",
    "leaf trusted=yes {}",
];

/// Each attribute can also keep its default.
const ATTRIBUTES: [&str; 5] = [
    "ca=absent ca=false ca=true,0 ca=true,1",
    "ku=absent ku=sign",
    "eku=client eku=server eku=any",
    "time=expired time=future",
    "permit=ip:127.0.0.0/255.0.0.0! exclude=ip:127.0.0.0/255.0.0.0! require=0! 99=0500!",
];

const UNUSUAL: &str = "version=2 key=p384 key=ed25519 signature=wrong subject=bmp subject=latin1 serial=00 ca=true \
    ku=certsign eku= eku=other eku=client,server! policy=a! policy=any! policy= require=5! map=a:b! inhibit-any=0! \
    99=0500 31=3000! 14=040101 35=3003800101 san=absent san=directory: san=directory:! san=ip:127.0.0.2 \
    san=ip:::ffff:127.0.0.1 permit=directory: permit=directory:! time=2001010000Z time=200101000000+0100 \
    serial=0102030405060708090a0b0c0d0e0f101112131415161718";

/// With most of these in its trusted CA file, etcd would not start.
const MALFORMED: &str = "version=4 serial=ff serial=0001 subject=unprintable subject=empty subject=issuer \
    time=200230000000Z time=200101000060Z time=200101000000+0000 14=040101! 35=3003800101! 14=00 31=00 32=00 33=00 35=00 \
    36=00 37=00 54=00 19=3000 30=3000 31=30063004a002a100 policy=a,a permit=dns:a..b permit=dns:. permit=uri:10.0.0.1 \
    permit=email:@a permit=ip:127.0.0.0/255.0.255.0 permit=ip:127.0.0.1";

const NAMES: &str = "dns:a.test dns:B.A.test dns:ba.test dns:*.test dns:*.a.test dns:a.test. dns: email:u@a.test \
    email:U@b.a.test email:u uri:spiffe://a.test/x uri:https://u@b.a.test:1 uri:urn:a uri:https://10.0.0.1 \
    uri:https://[::1] ip:10.0.0.1 ip:fd00::1 ip:::ffff:10.0.0.1";
const MALFORMED_NAMES: &str = "dns:é email:é uri::a uri:1:a uri:a://b:c uri:a://b/%z uri:a://b?%z uri:a://b#%z uri:a://b..c \
    uri:a://b. uri:a://b^ uri:a://^@b uri:a://[b] uri:a/b:c uri: ip:10.0.0.1/255.0.0.0";
const SUBTREES: &str = "dns:a.test dns:.a.test dns: email:a.test email:u@A.test uri:a.test uri:.a.test \
    ip:10.0.0.0/255.0.0.0 ip:127.0.0.0/255.0.0.0,ip:::/::";

const SHAPES: [&str; 21] = [
    "leaf",
    "leaf < ca",
    "leaf < root trusted=no",
    "leaf < ca sent=no < root",
    "leaf < root sent=yes",
    "leaf < root < ca time=expired",
    "leaf < root < ca serial=ff",
    "leaf trusted=yes < ca sent=no",
    "leaf < leaf trusted=yes",
    "leaf version=1 < leaf trusted=yes",
    "leaf ca=true < leaf trusted=yes",
    "leaf eku=any < leaf trusted=yes",
    "leaf < root time=expired + root",
    "leaf < root + root time=expired",
    "leaf < root time=expired + ca",
    "leaf < root time=expired + ca < root",
    "leaf < ca eku=client + ca eku=server < root",
    "leaf < ca subject=issuer < root ca=true,0",
    "leaf < ca san=dns:b.test < root permit=dns:a.test",
    "leaf < root ku=absent 15=030100",
    "leaf < root ku=absent 15=0303070080",
];

/// Chains that etcd accepts and Taffrail refuses, as `docs/compatibility.md` says.
pub const ONLY_ETCD_ACCEPTS: [&str; 4] = [
    "leaf san=ip:127.0.0.1,email:\"u\"@a.test < root permit=email:a.test",
    "leaf san=ip:127.0.0.1,uri:a://b:1:2 < root",
    "leaf < ca 54=0201ff < root",
    "leaf < ca map=any:a < root",
];

/// Fills the placeholders of a template with all combinations in which at most `changes_max` differ from the default.
fn combinations(template: &str, dimensions: &[&str], changes_max: usize) -> Vec<String> {
    let Some((settings, others)) = dimensions.split_first() else {
        return vec![template.to_owned()];
    };
    let mut all = combinations(&template.replacen("{}", "", 1), others, changes_max);
    for setting in settings.split(' ').filter(|_| changes_max > 0) {
        all.extend(combinations(
            &template.replacen("{}", setting, 1),
            others,
            changes_max - 1,
        ));
    }
    all
}

/// Returns all pairs of attributes, or with `complete` their full product.
pub fn descriptions(complete: bool) -> Vec<String> {
    let changes_max = if complete { usize::MAX } else { 2 };
    let mut all: Vec<String> = SHAPES.into_iter().chain(ONLY_ETCD_ACCEPTS).map(String::from).collect();
    all.extend([10, 99, 100].map(|count| format!("leaf {}< root", "< ca ".repeat(count))));
    for position in POSITIONS {
        let template = position.replace("{}", &"{} ".repeat(ATTRIBUTES.len()));
        all.extend(combinations(&template, &ATTRIBUTES, changes_max));
        // Version 1 has no extensions, so that its other combinations would be duplicates.
        all.extend(combinations(
            &position.replace("{}", "version=1 {}"),
            &["time=expired time=future"],
            1,
        ));
        all.extend(combinations(position, &[UNUSUAL], 1));
    }
    for position in &POSITIONS[..2] {
        all.extend(combinations(position, &[MALFORMED], 1));
    }
    all.extend(combinations("leaf san=ip:127.0.0.1,{} < root", &[MALFORMED_NAMES], 1));
    for subtree in SUBTREES.split(' ') {
        for kind in ["permit", "exclude"] {
            all.extend(combinations(
                &format!("leaf san=ip:127.0.0.1,{{}} < root {kind}={subtree}"),
                &[NAMES],
                1,
            ));
        }
    }
    let policies = [
        "policy=absent policy=b policy=any",
        "policy=absent policy=any",
        "map=a:b",
        "subject=issuer",
        "policy=any",
        "require=0,0 require=2 require=3",
        "inhibit-any=0 inhibit-any=1",
    ];
    let template = "leaf policy=a {} < ca policy=a {} {} {} < ca policy=a! require=0! {} {} {} < root";
    all.extend(combinations(template, &policies, changes_max.max(3)));
    let tidy = |description: &String| description.split_whitespace().collect::<Vec<_>>().join(" ");
    all.iter().map(tidy).collect::<BTreeSet<_>>().into_iter().collect()
}
