//! An in-memory kube-apiserver that follows the real rules closely enough for production code. Input: HTTP requests of
//! a `kube::Client`. Output: the responses of a real API server. Watches are not supported.

mod apply;
mod check;
mod kinds;
mod path;
mod request;
mod select;
mod server;
mod store;

use serde_json::{Value, json};

pub use kinds::{KINDS, Kind, kind_named};
pub use path::Target;
pub use request::{ApiRequest, RequiredRight, reply};
pub use server::ApiServer;
pub use store::{Deletion, Key, Store};

/// The error of a rejected request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub code: u16,
    pub reason: &'static str,
    pub message: String,
    /// Name of the missing object, or empty.
    pub name: String,
}

impl Refusal {
    pub fn new(code: u16, reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            code,
            reason,
            message: message.into(),
            name: String::new(),
        }
    }

    pub fn not_found(what: &str) -> Self {
        Self::new(404, "NotFound", format!("{what} not found"))
    }

    pub fn conflict(message: impl Into<String>) -> Self {
        Self::new(409, "Conflict", message)
    }

    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(422, "Invalid", message)
    }

    /// Returns the error as a `Status` object.
    pub fn body(&self) -> Value {
        json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
               "message": self.message, "reason": self.reason, "code": self.code, "details": {"name": self.name}})
    }
}
