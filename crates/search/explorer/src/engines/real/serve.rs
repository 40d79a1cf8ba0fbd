//! Runs one node of a scenario as a process, with TCP, files and the machine's clocks.

use super::clock::RunClock;
use super::deployable::Terms;
use super::deployment::DeploymentOf;
use super::error::{Error, FileError};
use super::join::{join, open_roster, watch};
use super::journal::Journal;
use node::{Node, NodeId};
use node_runtime::{End, Files, Server, terminated};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use tokio::io::AsyncReadExt as _;

/// Implements [`serve`](crate::engines::real::serve()) for a parsed cluster file.
pub(crate) fn serve<N: Node>(
    deployment: &DeploymentOf<N>,
    node: NodeId,
    terms: Terms<'_>,
    ready: &mut dyn FnMut(SocketAddr, &Path) -> io::Result<()>,
) -> Result<(), Error> {
    let system = |doing| move |source| Error::System { doing, source };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(system("start a runtime"))?;
    let ended = runtime.block_on(async {
        let Some(config) = deployment.nodes.get(node.index()) else {
            return Err(Error::NoNode { node, nodes: deployment.nodes.len() });
        };
        let stop = terminated().map_err(system("wait for signals"))?;
        let identity = deployment.identity(node);
        let mut disk = Files::open(deployment.folder(node))?;
        let clock = RunClock::since(deployment.start);
        let own = deployment.addresses[node.index()];
        let seed = deployment.seed.0;
        let layout = deployment.with_nodes(Vec::new());
        // Under the engine, use no roster: the engine checks the logs itself, and would count the
        // roster's frames as protocol messages.
        let roster = match terms.journal {
            None => Some(open_roster(&layout, node, &mut disk).await?),
            Some(_) => None,
        };
        let tcp = join(&layout, node, roster.as_ref()).await?;
        let journal = Journal::create(terms.journal, clock);
        let journal = journal.map_err(system("create the journal"))?;
        let folder = deployment.folder(node);
        ready(tcp.address().unwrap_or(own), &folder).map_err(system("print the node's address"))?;
        let server: Server<N, _, _, _, _> = Server {
            identity,
            config: config.clone(),
            servers: deployment.nodes.len() as u16,
            seed,
            mutant: deployment.mutant.clone(),
            transport: tcp,
            disk,
            clock,
            observer: journal,
        };
        let released = async {
            match terms.leashed {
                true => stdin_closed().await,
                false => std::future::pending().await,
            }
        };
        let stop = async {
            tokio::select! {
                () = stop => {}
                () = released => {}
            }
        };
        let end = tokio::select! {
            biased;
            error = watch(roster.as_ref()) => return Err(error.into()),
            end = server.run(stop) => end?,
        };
        match (end, roster) {
            (End::Stopped, Some(roster)) => Ok(roster.save().await.map_err(FileError::from)?),
            (End::Stopped, None) => Ok(()),
            (End::Broken, _) => Err(Error::Journal),
        }
    });
    // A blocking thread may still be reading standard input, so do not wait for it.
    runtime.shutdown_background();
    ended
}

/// Completes when standard input closes.
async fn stdin_closed() {
    let mut input = tokio::io::stdin();
    let mut bytes = [0; 64];
    while input.read(&mut bytes).await.is_ok_and(|read| read > 0) {}
}
