//! Starts a member from its files. The program, the simulation and tests all do it this way.

use std::path::PathBuf;
use std::sync::Arc;

use taffrail_consensus::{Dialer, Node, NodeConfig, ReplicatedState, StartError};
use taffrail_store::{OpenError, Options, Store};

use crate::version::check_not_older;
use crate::{ApplyListener, Member, MemberConfig, id_of};

#[derive(Debug, thiserror::Error)]
pub enum OpenMemberError {
    #[error("cannot open the store")]
    Store(#[from] OpenError),
    #[error(transparent)]
    Crashed(#[from] tokio::task::JoinError),
    /// The data belong to a later version.
    #[error("{0}")]
    Version(String),
    #[error("cannot start from the raft log")]
    Log(#[from] StartError),
}

impl Member {
    /// Opens the store and the raft log, and takes part in the cluster.
    pub async fn open(
        config: MemberConfig,
        store_dir: PathBuf,
        options: Options,
        node: NodeConfig,
        dialer: Arc<dyn Dialer>,
    ) -> Result<(Node, Self), OpenMemberError> {
        let (store, applier) = tokio::task::spawn_blocking(move || Store::open(&store_dir, &options)).await??;
        let cluster_version = store.view().cluster_version();
        check_not_older(&config.version, cluster_version.as_deref()).map_err(OpenMemberError::Version)?;
        let listener = ApplyListener::new(&store);
        let machine = ReplicatedState {
            store: store.clone(),
            applier,
            listener: Arc::clone(&listener) as _,
            entry_id: id_of,
        };
        let node = Node::start_with(node, machine, dialer).await?;
        Ok((node.clone(), Self::start(config, store, node, listener)))
    }
}
