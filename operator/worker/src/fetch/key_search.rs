//! Finds the nearest backup that a key decrypts, because the keys of a schedule may have been rotated.

use crate::WorkFailure;
use crate::catalog::{Catalog, Wanted};
use crate::keys::Identity;
use crate::store::BackupStore;

/// Backups whose headers are read.
const TRIED_MAX: usize = 200;
/// Enough for the age header with several hundred recipients.
const HEADER_BYTES_MAX: usize = 64 << 10;

/// Returns a sentence for the error message. `failed`: the object that could not be decrypted.
pub async fn nearest_readable(
    store: &BackupStore,
    path: &str,
    wanted: Wanted,
    identities: &[Identity],
    failed: Option<String>,
) -> Result<String, WorkFailure> {
    let catalog = Catalog::read(store, path).await?;
    let mut backups: Vec<_> = catalog
        .ranges()
        .flat_map(|(history, range)| range.backups.iter().map(move |base| (history, base)))
        .collect();
    backups.sort_by_key(|(_, base)| wanted.distance(base.from).abs());
    backups.truncate(TRIED_MAX);
    for (history, base) in backups
        .iter()
        .filter(|(_, base)| Some(&base.artifact.key) != failed.as_ref())
    {
        if !base.artifact.encrypted || is_readable(store, &base.artifact.key, identities).await? {
            return Ok(format!(
                ". The nearest backup that these keys can read has {}, in the history {}",
                base.from, history.id
            ));
        }
    }
    Ok(format!(
        ". These keys read none of the {} nearest backups",
        backups.len()
    ))
}

async fn is_readable(store: &BackupStore, key: &str, identities: &[Identity]) -> Result<bool, WorkFailure> {
    let (mut download, mut header) = (store.download(key).await?, Vec::<u8>::new());
    while header.len() < HEADER_BYTES_MAX
        && let Some(piece) = download.next().await?
    {
        header.extend_from_slice(&piece);
    }
    let keys = identities.iter().map(Identity::key);
    Ok(age::Decryptor::new(header.as_slice())
        .and_then(|decryptor| decryptor.decrypt(keys))
        .is_ok())
}
