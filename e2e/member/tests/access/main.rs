//! Authentication and authorization.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod certificates;
mod member;
mod model;
mod random_requests;
mod refused_changes;
mod request;
mod tokens;
mod users;
