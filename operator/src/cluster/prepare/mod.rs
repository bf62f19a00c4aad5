//! Writes what never waits for the plan: Services, the disruption budget, certificates and passwords.

pub mod auth;
mod certificates;
pub mod children;
pub mod secure;
