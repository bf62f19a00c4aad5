//! Backups and restores on a real Kubernetes, with an S3 server next to it.

mod adoption;
mod common;
mod faults;
mod interruptions;
mod large;
mod memory;
mod point_in_time;
mod restores;
mod roll_back;
