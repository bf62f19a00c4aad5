//! `backups`: prints the catalog of a bucket or directory.

use taffrail_worker::catalog::{Catalog, History};
use taffrail_worker::store::BackupStore;

use crate::args::{BackupsFlags, OutputFormat};
use crate::failure::CommandError;
use crate::session::Screen;
use crate::show;

pub async fn run(flags: &BackupsFlags) -> Result<(), CommandError> {
    let store = BackupStore::open_location(&flags.location)?;
    let catalog = Catalog::read(&store, "").await?;
    warn_of_damage(&catalog.damaged);
    if catalog.histories.is_empty() {
        return Err(CommandError::Missing(format!(
            "there is no complete backup in {:?}: check the path",
            flags.location
        )));
    }
    let out = Screen::new(std::io::stdout());
    if flags.output == OutputFormat::Json {
        out.line(&serde_json::to_string_pretty(&catalog).map_err(|error| CommandError::Failed(error.to_string()))?);
        return Ok(());
    }
    for histories in catalog
        .histories
        .chunk_by(|history, next| history.folder == next.folder)
    {
        out.line(&store.uri_of(&histories[0].folder));
        let rows: Vec<Vec<String>> = histories.iter().flat_map(rows).collect();
        for line in show::table(&["HISTORY", "FROM", "UNTIL", "REVISIONS", "BACKUPS", "NOTE"], &rows) {
            out.line(&format!("  {}", line.replace(char::is_control, " ")));
        }
    }
    Ok(())
}

pub(crate) fn warn_of_damage<'a>(damaged: impl IntoIterator<Item = (&'a String, &'a String)>) {
    for (key, why) in damaged {
        eprintln!("warning: {key:?} is unusable: {why}");
    }
}

fn rows(history: &History) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for range in &history.ranges {
        let note = match (range.changes.is_empty(), rows.is_empty()) {
            (true, _) => "snapshot only",
            (false, true) => "",
            (false, false) => "after a gap",
        };
        let (from, until) = (range.from, range.until);
        rows.push(vec![
            history.id.clone(),
            from.time.to_string(),
            until.time.to_string(),
            format!("{}-{}", from.revision, until.revision),
            range.backups.len().to_string(),
            note.into(),
        ]);
    }
    if history
        .ranges
        .last()
        .is_none_or(|range| range.until.revision < history.end.revision)
    {
        let note = format!("changes up to {} have no backup to start from", history.end.time);
        rows.push(
            [history.id.as_str(), "-", "-", "-", "0", &note]
                .map(String::from)
                .into(),
        );
    }
    rows
}
