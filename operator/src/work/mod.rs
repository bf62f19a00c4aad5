//! Every pod that is no member: one file for each kind, `pod` for what all have in common, `needs` for what must exist
//! before they start, and `result` for what became of them.

pub mod adopter;
pub mod backup;
pub mod copy;
pub mod job;
pub mod job_result;
pub mod needs;
pub mod pod;
pub mod prune;
pub mod recorder;
pub mod restore;
pub mod result;
pub mod source;
