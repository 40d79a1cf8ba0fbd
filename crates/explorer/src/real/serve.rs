//! One node of a scenario as a process: TCP, files, the machine's clocks.

use super::clock::RunClock;
use super::deployment::DeploymentOf;
use super::error::Error;
use super::journal::Journal;
use node::{Node, NodeId};
use shell::tcp::{Limits, Tcp};
use shell::{End, Files, Server, terminated};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use tokio::io::AsyncReadExt as _;

/// How a process serves its node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Terms<'a> {
    /// A file of its own for the journal of this life, if an engine wants one.
    pub journal: Option<&'a Path>,
    /// The process ends when its standard input closes, and so whenever its parent ends.
    pub leashed: bool,
}

/// As [`serve`](crate::real::serve()), with the cluster as it was read.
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
        let disk = Files::open(deployment.folder(node))?;
        let clock = RunClock::since(deployment.start);
        let own = deployment.addresses[node.index()];
        let seed = deployment.seed.0;
        let mut tcp = Tcp::listen(identity.clone(), own, Limits::default(), seed).await?;
        for (peer, address) in (0..).map(NodeId).zip(&deployment.addresses) {
            if peer != node {
                tcp.call(peer, address.to_string());
            }
        }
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
                true => let_go().await,
                false => std::future::pending().await,
            }
        };
        let stop = async {
            tokio::select! {
                () = stop => {}
                () = released => {}
            }
        };
        match server.run(stop).await? {
            End::Stopped => Ok(()),
            End::Broken => Err(Error::Journal),
        }
    });
    // A thread may still wait for standard input, and for ever.
    runtime.shutdown_background();
    ended
}

/// Answers when nobody holds the other end of standard input any more.
async fn let_go() {
    let mut input = tokio::io::stdin();
    let mut bytes = [0; 64];
    while input.read(&mut bytes).await.is_ok_and(|read| read > 0) {}
}
