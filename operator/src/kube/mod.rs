//! Reads, builds and writes objects of Kubernetes. Knows no controller.

pub mod backoff;
pub mod conditions;
pub mod events;
pub mod kinds;
pub mod leader;
pub mod objects;
pub mod owner;
pub mod pod_spec;
pub mod pods;
pub mod secrets;
