//! Simulates a whole cluster in one process: the code of the members is that of production, and time, threads, disks and
//! the network are simulated. Everything that happens follows from one seed.
//!
//! [`machine`] replaces the operating system. [`network`] connects the processes. [`cluster`] runs members. A
//! [`scenario`] puts them under load and faults, and [`batch`] runs many scenarios.
#![cfg(target_os = "linux")]

pub mod batch;
pub mod cluster;
pub mod machine;
pub mod network;
pub mod scenario;
pub mod trace;
