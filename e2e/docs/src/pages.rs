//! Markdown pages and their code blocks.

use std::path::{Path, PathBuf};

/// Folders without pages of this project.
const EXCLUDED_FOLDERS: [&str; 4] = ["target", ".git", "node_modules", "reference"];

pub struct Page {
    /// Relative to the root of the repository.
    pub path: PathBuf,
    pub text: String,
}

/// A fenced code block.
#[derive(Debug, PartialEq, Eq)]
pub struct Block {
    /// The word after the opening fence, such as `yaml`. Empty for commands.
    pub language: String,
    pub text: String,
    /// Line of the opening fence, counted from 1.
    pub line: usize,
}

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns all pages of the repository, sorted by path.
pub fn pages() -> Vec<Page> {
    files("", ".md")
}

/// Returns the files below a folder of the repository whose names end like this, sorted by path.
pub fn files(folder: &str, ending: &str) -> Vec<Page> {
    let mut paths = Vec::new();
    walk(&root().join(folder), ending, &mut paths);
    paths.sort();
    let page = |path: PathBuf| Page {
        text: std::fs::read_to_string(&path).unwrap_or_default(),
        path: path.strip_prefix(root()).map_or(path.clone(), Path::to_path_buf),
    };
    paths.into_iter().map(page).collect()
}

fn walk(folder: &Path, ending: &str, into: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        let is_folder = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_folder && !EXCLUDED_FOLDERS.contains(&name.as_str()) {
            walk(&path, ending, into);
        } else if !is_folder && name.ends_with(ending) {
            into.push(path);
        }
    }
}

/// Returns the pages for users: the README and the pages about operations.
pub fn user_pages() -> Vec<Page> {
    let is_for_users = |page: &Page| page.path == Path::new("README.md") || page.path.starts_with("docs/operations");
    pages().into_iter().filter(is_for_users).collect()
}

impl Page {
    pub fn blocks(&self) -> Vec<Block> {
        blocks(&self.text)
    }

    /// Returns inline code with its line number.
    pub fn inline(&self) -> Vec<(usize, String)> {
        let mut outside = true;
        let mut found = Vec::new();
        for (number, line) in self.text.lines().enumerate() {
            if line.trim_start().starts_with("```") {
                outside = !outside;
            } else if outside {
                let spans = line.split('`').skip(1).step_by(2);
                found.extend(spans.map(|span| (number + 1, span.to_owned())));
            }
        }
        found
    }
}

fn blocks(text: &str) -> Vec<Block> {
    let mut found: Vec<Block> = Vec::new();
    let mut open = false;
    for (number, line) in text.lines().enumerate() {
        match (line.trim_start().strip_prefix("```"), open) {
            (Some(language), false) => {
                let (language, text) = (language.trim().to_owned(), String::new());
                let line = number + 1;
                found.push(Block { language, text, line });
                open = true;
            }
            (Some(_), true) => open = false,
            (None, true) => {
                if let Some(block) = found.last_mut() {
                    block.text.push_str(line);
                    block.text.push('\n');
                }
            }
            (None, false) => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fenced_code_blocks_are_found() {
        let found = blocks("a\n```yaml\nx: 1\n```\nb\n```\nls\n```\n");
        let words: Vec<_> = found
            .iter()
            .map(|block| (block.language.as_str(), block.text.as_str(), block.line))
            .collect();
        assert_eq!(words, [("yaml", "x: 1\n", 2), ("", "ls\n", 6)]);
    }

    #[test]
    fn pages_for_users_and_for_contributors_are_distinguished() {
        let count = user_pages().len();
        assert!(count > 0 && count < pages().len());
    }
}
