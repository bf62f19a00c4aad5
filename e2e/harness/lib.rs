//! What end-to-end tests need: real members as processes, clients, workloads, and a checker of what clients saw.
//!
//! The program under test is the built `taffrail`, or any program with etcd's flags that `TAFFRAIL_BIN` names, such as
//! etcd itself to check the tests. Members listen on free loopback ports and are killed when the test that started them
//! ends. Tests wait for conditions, never for time.

pub mod apiserver;
pub mod calls;
pub mod certificates;
pub mod checker;
pub mod child;
pub mod client;
pub mod cluster;
pub mod collector;
pub mod disk;
pub mod history;
pub mod hostile;
pub mod http;
pub mod load;
pub mod member;
pub mod ports;
pub mod process;
pub mod program;
pub mod random;
pub mod relay;
pub mod requests;
pub mod restore;
#[cfg(target_os = "linux")]
pub mod stopped_thread;
pub mod users;
pub mod wait;

pub use child::Exit;
pub use client::Client;
pub use member::{Member, MemberBuilder};

/// Returns whether tests try all of their cases instead of a sample.
pub fn is_thorough() -> bool {
    std::env::var_os("THOROUGH").is_some()
}
