//! Implements [`Deployable`] for every scenario, with the code that needs its node type.

use super::ask;
use super::deployable::{Answered, AskError, Deployable, Tally, Terms};
use super::deployment;
use super::driver;
use super::error::Error;
use super::serve;
use crate::case::erased::{AnyCase, test_runner, typed};
use crate::case::value;
use crate::run::outcome::{Outcome, Record};
use crate::run::scenario::{OpOf, Scenario};
use node::NodeId;
use proptest::strategy::{Strategy as _, ValueTree as _};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use toml::Value;
use world::Seed;

impl<S: Scenario> Deployable for S {
    fn run(
        &self,
        case: &AnyCase,
        paths: (&Path, &Path),
        recording: bool,
    ) -> (Outcome, Record, Tally) {
        driver::run(self, &typed(case), paths, recording)
    }

    fn deploy(&self, file: &Path, seed: Seed) -> Result<Vec<String>, Error> {
        deployment::check_complete(file)?;
        if !deployment::exists(file) {
            deployment::generate(self, seed)?.write(file)?;
        }
        let nodes = deployment::load(self, file)?.nodes;
        let roles = (0..nodes.len() as u16).map(|node| Scenario::role(self, &nodes, NodeId(node)));
        Ok(roles.collect())
    }

    fn serve(
        &self,
        file: &Path,
        node: NodeId,
        terms: Terms<'_>,
        ready: &mut dyn FnMut(SocketAddr, &Path) -> io::Result<()>,
    ) -> Result<(), Error> {
        serve::serve::<S::Node>(&deployment::load(self, file)?, node, terms, ready)
    }

    fn ask(
        &self,
        file: &Path,
        first: Option<NodeId>,
        operation: Value,
    ) -> Result<Answered, AskError> {
        let deployment = deployment::load(self, file)?;
        let op = match value::decode::<OpOf<S>>(operation) {
            Ok(op) => op,
            Err(error) => {
                let (reason, example) = (error.message, Deployable::example(self, file)?);
                return Err(AskError::Operation { reason, example });
            }
        };
        let entry = Scenario::entries(self, &deployment.nodes, 0).first().copied();
        let first = first.or(entry).unwrap_or(NodeId(0));
        let deduplicated = Scenario::shape(self).deduplicated;
        Ok(ask::ask::<S::Node>(&deployment, first, &op, deduplicated)?)
    }

    fn example(&self, file: &Path) -> Result<String, Error> {
        let nodes = deployment::load(self, file)?.nodes;
        let (mut runner, strategy) = (test_runner(0), self.op());
        let examples = (0..32).filter_map(|_| {
            let mut op = strategy.new_tree(&mut runner).ok()?.current();
            self.fit(&mut op, &nodes);
            Some(value::encode(&op).ok()?.to_string())
        });
        Ok(examples.min_by_key(String::len).unwrap_or_default())
    }
}
