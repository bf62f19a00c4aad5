//! Compares thousands of requests by random users with a simple model, and with etcd if it was built.

use bytes::Bytes;
use taffrail_e2e::random::Random;
use taffrail_e2e::requests::{With, grant, put};
use taffrail_e2e::users::revoke_role;
use taffrail_e2e::{Client, Member, program};
use taffrail_proto::authpb::Permission;
use taffrail_proto::authpb::permission::Type;
use taffrail_proto::etcdserverpb as pb;

use crate::member::AuthMember;
use crate::model::{Caller, Model, ROOT};
use crate::request::{Outcome, Request};

const USERS: [&str; 5] = ["u1", "u2", "u3", "u4", "u5"];
const ROLES: [&str; 4] = ["r1", "r2", "r3", "r4"];
/// Their keys never change.
const LEASES: [i64; 3] = [101, 102, 103];
const ROUNDS: usize = 60;
const REQUESTS_PER_ROUND: usize = 40;
const CHANGES_PER_ROUND: usize = 4;

/// One or two members with the same users, roles and leases as the model.
struct Comparison {
    model: Model,
    members: Vec<AuthMember>,
    /// The clients of [`USERS`] and of root, by member.
    clients: Vec<Vec<Client>>,
    random: Random,
    next_lease: i64,
}

impl Comparison {
    async fn new(members: Vec<AuthMember>, seed: u64) -> Self {
        let mut model = Model::default();
        model.users.extend(USERS.map(|user| (user.into(), Default::default())));
        model.users.insert(ROOT.into(), [ROOT.to_owned()].into());
        model.roles.extend(ROLES.map(|role| (role.into(), Vec::new())));
        for lease in LEASES {
            let keys = ["p1", "p2", "p3"].map(|key| Bytes::from(format!("{key}{lease}")));
            model.attached.insert(lease, keys.into());
        }
        let mut clients = Vec::new();
        for server in &members {
            clients.push(prepare(server, &model).await);
        }
        Self {
            model,
            members,
            clients,
            random: Random::new(seed),
            next_lease: 1000,
        }
    }

    async fn change_permissions(&mut self) {
        let role = (*self.random.pick(&ROLES)).to_owned();
        let user = (*self.random.pick(&USERS)).to_owned();
        match self.random.below(10) {
            0..=5 => self.grant_permission(&role).await,
            6 => self.revoke_permission(&role).await,
            7 | 8 => self.grant_role(&user, role).await,
            _ => self.revoke_role(&user).await,
        }
    }

    async fn grant_permission(&mut self, role: &str) {
        let kind = *self.random.pick(&[Type::Read, Type::Write, Type::Readwrite]);
        let (key, range_end) = range(&mut self.random);
        let permission = Permission {
            perm_type: kind.into(),
            key,
            range_end,
        };
        let granted = self.model.roles.get_mut(role).expect("the role exists");
        // etcd may keep both if a range is granted again while the role has another one with the same first key.
        let mut same_key = granted.iter().filter(|p| p.key == permission.key);
        if same_key.any(|p| p.range_end != permission.range_end) {
            return;
        }
        for server in &self.members {
            server.grant_permission(role, permission.clone()).await;
        }
        granted.retain(|p| (&p.key, &p.range_end) != (&permission.key, &permission.range_end));
        granted.push(permission);
    }

    async fn revoke_permission(&mut self, role: &str) {
        let granted = self.model.roles.get_mut(role).expect("the role exists");
        if granted.is_empty() {
            return;
        }
        let Permission { key, range_end, .. } = granted.swap_remove(self.random.below(granted.len() as u64) as usize);
        let role = role.to_owned();
        let revoke = pb::AuthRoleRevokePermissionRequest { role, key, range_end };
        for server in &self.members {
            let revoked = server.root.auth().role_revoke_permission(revoke.clone()).await;
            revoked.expect("revoked");
        }
    }

    async fn grant_role(&mut self, user: &str, role: String) {
        // Some users become administrators.
        let role = if self.random.percent(5) { ROOT.to_owned() } else { role };
        for server in &self.members {
            server.grant_role(user, &role).await;
        }
        self.model.users.get_mut(user).expect("the user exists").insert(role);
    }

    async fn revoke_role(&mut self, user: &str) {
        let roles = self.model.users.get_mut(user).expect("the user exists");
        let Some(role) = roles.pop_last() else { return };
        for server in &self.members {
            let revoked = server.root.auth().user_revoke_role(revoke_role(user, &role)).await;
            revoked.expect("revoked");
        }
    }

    async fn compare_request(&mut self) {
        let number = self.random.below(USERS.len() as u64 + 3) as usize;
        let caller = match number {
            root if root == USERS.len() => Caller::User(ROOT.into()),
            anonymous if anonymous == USERS.len() + 1 => Caller::Anonymous,
            invalid if invalid == USERS.len() + 2 => Caller::InvalidToken,
            user => Caller::User(USERS[user].into()),
        };
        let request = self.random_request().await;
        let expected = self.model.refusal(&caller, &request);
        if expected.is_none() && would_disturb(&request) {
            return;
        }
        let mut outcomes = Vec::new();
        for (server, clients) in self.members.iter().zip(&self.clients) {
            outcomes.push(match &caller {
                Caller::User(_) => request.send(&clients[number]).await,
                Caller::Anonymous => request.send(&server.member).await,
                Caller::InvalidToken => request.send(&server.member.with_token("abcdefghijklmnop.1")).await,
            });
        }
        let refusal = outcomes[0].refusal();
        let context = format!("{caller:?} sends {request:?}");
        match expected {
            Some(text) => assert_eq!(refusal, Some(text), "{context}\n{:#?}", self.model),
            None => assert!(!is_about_access(refusal), "{context}: {refusal:?}\n{:#?}", self.model),
        }
        if let [taffrail, etcd] = &outcomes[..] {
            assert_eq!(taffrail, etcd, "{context}");
        }
        if outcomes[0] == Outcome::Ok {
            self.update_leases(&request);
        }
    }

    async fn random_request(&mut self) -> Request {
        let random = &mut self.random;
        let lease = *random.pick(&LEASES);
        match random.below(40) {
            0..=7 => random_range(random),
            8..=13 => random_put(random, lease),
            14..=17 => random_delete(random),
            18..=23 => random_txn(random),
            24..=26 => {
                let (key, end) = range(random);
                Request::Watch { key, end }
            }
            27 | 28 => Request::KeepAlive(lease),
            29 => Request::TimeToLive(lease, random.percent(50)),
            30 => Request::Leases,
            31 => Request::Revoke(self.new_lease().await),
            32 => random
                .pick(&[Request::Status, Request::Alarms, Request::Members])
                .clone(),
            33 => random
                .pick(&[Request::HashKv, Request::Hash, Request::MoveLeader])
                .clone(),
            34 => random.pick(&[Request::AuthStatus, Request::AddUser]).clone(),
            35 => random.pick(&[Request::Users, Request::Roles]).clone(),
            36 | 37 => Request::User((*random.pick(&USERS)).into()),
            _ => Request::Role((*random.pick(&ROLES)).into()),
        }
    }

    /// Grants a lease and attaches a key to it.
    async fn new_lease(&mut self) -> i64 {
        self.next_lease += 1;
        let (id, key) = (self.next_lease, key(&mut self.random));
        for server in &self.members {
            server.root.grant(grant(3600, id)).await;
            server.root.put(put(key.clone(), "v").with(|put| put.lease = id)).await;
        }
        self.attach(&key, id);
        id
    }

    fn attach(&mut self, key: &Bytes, lease: i64) {
        for keys in self.model.attached.values_mut() {
            keys.remove(key);
        }
        if lease != 0 {
            self.model.attached.entry(lease).or_default().insert(key.clone());
        }
    }

    /// Updates the attached keys of the model after a request.
    fn update_leases(&mut self, request: &Request) {
        match request {
            Request::Put { key, lease, .. } => self.attach(key, *lease),
            Request::Delete { key, end, .. } => {
                for keys in self.model.attached.values_mut() {
                    keys.retain(|attached| attached != key && (end.is_empty() || attached < key || attached >= end));
                }
            }
            Request::Revoke(lease) => drop(self.model.attached.remove(lease)),
            Request::Txn { ops, .. } => ops.iter().for_each(|op| self.update_leases(op)),
            _ => {}
        }
    }
}

/// Creates the users, roles and leases of the model. Returns clients for [`USERS`] and root.
async fn prepare(server: &AuthMember, model: &Model) -> Vec<Client> {
    for user in USERS {
        server.add_user(user).await;
    }
    for role in ROLES {
        server.add_role(role).await;
    }
    for (&lease, keys) in &model.attached {
        server.root.grant(grant(3600, lease)).await;
        for key in keys {
            server
                .root
                .put(put(key.clone(), "v").with(|put| put.lease = lease))
                .await;
        }
    }
    let mut clients = Vec::new();
    for user in USERS {
        clients.push(server.member.log_in(user).await);
    }
    clients.push(server.root.clone());
    clients
}

/// Returns whether a request was refused because of its user, and for no other reason.
fn is_about_access(refusal: Option<&str>) -> bool {
    let words = ["permission", "user name is empty", "auth"];
    refusal.is_some_and(|text| words.iter().any(|word| text.contains(word)))
}

/// Returns whether a request would delete the keys of [`LEASES`].
fn would_disturb(request: &Request) -> bool {
    match request {
        Request::Delete { key, end, .. } => {
            end.as_ref() == b"\0" || [key, end].iter().any(|at| at.as_ref() >= b"p".as_slice())
        }
        Request::Txn { ops, .. } => ops.iter().any(would_disturb),
        _ => false,
    }
}

fn key(random: &mut Random) -> Bytes {
    let letters = 1 + random.below(2);
    let key: String = (0..letters).map(|_| *random.pick(&['a', 'b', 'c', 'd'])).collect();
    key.into()
}

/// Returns key and end of a single key, of a range, of the keys with leases, or of all keys from one on.
fn range(random: &mut Random) -> (Bytes, Bytes) {
    let (one, other) = (key(random), key(random));
    match random.below(20) {
        0..=6 => (one, Bytes::new()),
        7 => (one, Bytes::from_static(b"\0")),
        8 => (Bytes::from_static(b"p"), Bytes::from_static(b"q")),
        9 => (one.clone(), [&one, &b"\0"[..]].concat().into()),
        _ if one == other => (one, Bytes::new()),
        _ => (one.clone().min(other.clone()), one.max(other)),
    }
}

fn random_range(random: &mut Random) -> Request {
    let (key, end) = range(random);
    Request::Range { key, end }
}

fn random_put(random: &mut Random, lease: i64) -> Request {
    Request::Put {
        key: key(random),
        lease: if random.percent(30) { lease } else { 0 },
        prev_kv: random.percent(30),
    }
}

fn random_delete(random: &mut Random) -> Request {
    let (key, end) = range(random);
    let prev_kv = random.percent(30);
    Request::Delete { key, end, prev_kv }
}

/// Returns a transaction with at most one write, because no key may be written twice.
fn random_txn(random: &mut Random) -> Request {
    let compares = (0..random.below(3)).map(|_| range(random)).collect();
    let mut ops: Vec<Request> = (0..random.below(3)).map(|_| random_range(random)).collect();
    ops.push(match random.below(4) {
        0 => random_put(random, LEASES[0]),
        1 => random_delete(random),
        2 => random_txn(random),
        _ => random_range(random),
    });
    Request::Txn { compares, ops }
}

async fn run(members: Vec<AuthMember>, seed: u64) {
    let mut comparison = Comparison::new(members, seed).await;
    for _ in 0..ROUNDS {
        for _ in 0..CHANGES_PER_ROUND {
            comparison.change_permissions().await;
        }
        for _ in 0..REQUESTS_PER_ROUND {
            comparison.compare_request().await;
        }
    }
}

#[tokio::test]
async fn requests_are_allowed_as_a_simple_model_allows_them() {
    run(vec![AuthMember::fresh().await], 5).await;
}

/// `TAFFRAIL_SEED` gives other requests.
#[tokio::test]
#[ignore = "needs etcd"]
async fn requests_are_allowed_as_etcd_allows_them() {
    let etcd = program::etcd();
    let seed = std::env::var("TAFFRAIL_SEED").ok().and_then(|seed| seed.parse().ok());
    let upstream = AuthMember::start(Member::builder().program(&etcd)).await;
    run(vec![AuthMember::fresh().await, upstream], seed.unwrap_or(6)).await;
}
