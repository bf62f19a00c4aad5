//! What happens to a cluster once it is in use: mistakes, neighbours, and manifests that Git applies again.

mod mistakes;
mod restores;
mod sidecars;
