//! Extracts commands, manifests and links from the repository's Markdown pages, so that tests can check them. Nothing
//! is run here.

mod commands;
mod links;
mod manifests;
mod pages;

pub use commands::{Command, commands};
pub use links::{Link, anchor, links};
pub use manifests::{Manifest, manifests};
pub use pages::{Block, Page, files, pages, root, user_pages};
