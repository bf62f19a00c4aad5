//! `download`: creates the snapshot file of a moment from a bucket or directory.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use taffrail_replay::Replay;
use taffrail_worker::catalog::Wanted;
use taffrail_worker::request::Fetch;
use taffrail_worker::store::BackupStore;
use taffrail_worker::{download, keys};
use tokio::signal::unix::{SignalKind, signal};

use crate::args::DownloadFlags;
use crate::backups::warn_of_damage;
use crate::failure::CommandError;
use crate::show;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

pub async fn run(flags: DownloadFlags) -> Result<(), CommandError> {
    let file = &flags.file;
    if file.symlink_metadata().is_ok() {
        return Err(CommandError::Wrong(format!(
            "{} already exists: choose another file",
            file.display()
        )));
    }
    let unwritable = |error: std::io::Error| CommandError::Failed(format!("cannot write {}: {error}", file.display()));
    let parent = file
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    let mut terminate = signal(SignalKind::terminate()).map_err(unwritable)?;
    // It holds decrypted data, so it is private, and it is also removed after a signal.
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let work = tempfile::Builder::new()
        .prefix("taffrail-download-")
        .permissions(private)
        .tempdir_in(parent)
        .map_err(unwritable)?;
    let result = work.path().join("snapshot.db");
    let revision = tokio::select! {
        revision = build(&flags, work.path(), &result) => revision?,
        _ = tokio::signal::ctrl_c() => return Err(CommandError::Failed("interrupted".into())),
        _ = terminate.recv() => return Err(CommandError::Failed("terminated".into())),
    };
    let result = tempfile::TempPath::try_from_path(result).map_err(unwritable)?;
    result
        .persist_noclobber(file)
        .map_err(|error| unwritable(error.error))?;
    std::fs::File::open(parent)
        .and_then(|parent| parent.sync_all())
        .map_err(unwritable)?;
    println!("saved revision {revision} to {}", file.display());
    eprintln!(
        "restore it with `etcdutl snapshot restore` or `taffrail snapshot restore`. For kube-apiserver and other clients \
         that watch, add --bump-revision 1000000000 --mark-compacted"
    );
    Ok(())
}

/// Returns the revision of the result.
async fn build(flags: &DownloadFlags, work: &Path, result: &Path) -> Result<i64, CommandError> {
    let identities = flags
        .identity
        .as_deref()
        .map(keys::identity_file)
        .transpose()?
        .unwrap_or_default();
    let store = BackupStore::open_location(&flags.location)?;
    let wanted = flags
        .revision
        .map(Wanted::Revision)
        .or(flags.time.map(Wanted::Time))
        .unwrap_or(Wanted::Latest);
    let downloaded = tokio::select! {
        downloaded = download(&store, ("", flags.history.as_deref()), wanted, &identities, work) => downloaded?,
        never = print_progress(&store) => match never {},
    };
    warn_of_damage(&downloaded.damaged);
    if let Some(warning) = &downloaded.warning {
        eprintln!("warning: {warning}");
    }
    eprintln!(
        "starting from the backup {:?} of the history {:?}",
        downloaded.backup.key, downloaded.history
    );
    let replay = Replay {
        snapshot: work.join(Fetch::SNAPSHOT),
        new_snapshot: result.into(),
        dir: work.join(Fetch::CHANGES),
        revision: flags.revision,
        time: flags.time,
        skip_hash_check: false,
        is_time_covered: true,
    };
    // The runtime would wait for a blocking task after a signal.
    let (sender, replayed) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || sender.send(replay.run(Default::default())));
    let replayed = replayed
        .await
        .map_err(|_| CommandError::Failed("applying the changes has crashed".into()))?;
    replayed.map_err(|error| CommandError::Failed(format!("{error:#}")))
}

async fn print_progress(store: &BackupStore) -> Infallible {
    loop {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        eprintln!(
            "downloaded {} ...",
            show::bytes(store.progress().bytes().try_into().unwrap_or(i64::MAX))
        );
    }
}
