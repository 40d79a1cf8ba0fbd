//! Implements [`CaseSpace`] and [`Erased`] for every scenario. Each method restores the types of
//! its arguments, and calls the scenario or one of the [`engines`](crate::engines).
//!
//! All of this is compiled again for each scenario, so the methods hold no algorithms.

use crate::case::erased::{AnyCase, AnyConfig, AnyOp, downcast_nodes, erase_nodes, typed};
use crate::case::protocol::{AnyPlanted, Erased};
use crate::case::space::{CaseSpace, DrawOp, Format};
use crate::engines::heap::judge_with;
#[cfg(all(feature = "real", unix, not(madsim)))]
use crate::engines::real::Deployable;
use crate::run::focus::Focus;
use crate::run::outcome::{Outcome, Record};
use crate::run::planted::unknown_mutant;
use crate::run::scenario::{ConfigOf, OpOf, Scenario};
use crate::run::shape::{Expected, Shape};
use crate::run::term::Term;
use crate::run::watch::Watch;
use node::NodeId;
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::{Reason, TestRunner};
use world::{Mutant, Profile};

impl<S: Scenario> CaseSpace for S {
    fn name(&self) -> String {
        Scenario::name(self)
    }

    fn shape(&self) -> Shape {
        Scenario::shape(self)
    }

    fn op(&self) -> DrawOp<'_> {
        let strategy = Scenario::op(self).prop_map(AnyOp::new);
        Box::new(move |runner| Ok(Box::new(strategy.new_tree(runner)?)))
    }

    fn cluster(&self, shape: &Shape, runner: &mut TestRunner) -> Result<Vec<AnyConfig>, Reason> {
        Ok(erase_nodes(Scenario::cluster(self, shape).new_tree(runner)?.current()))
    }

    fn fit(&self, op: &mut AnyOp, nodes: &[AnyConfig]) {
        let mut fitted = op.get::<OpOf<S>>().clone();
        Scenario::fit(self, &mut fitted, &downcast_nodes(nodes));
        *op = AnyOp::new(fitted);
    }

    fn entries(&self, nodes: &[AnyConfig], client: u16) -> Vec<NodeId> {
        Scenario::entries(self, &downcast_nodes(nodes), client)
    }

    fn losable(&self, nodes: &[AnyConfig]) -> Vec<NodeId> {
        Scenario::losable(self, &downcast_nodes(nodes))
    }

    fn without_node(&self, nodes: &[AnyConfig], node: NodeId) -> Option<Vec<AnyConfig>> {
        Scenario::without_node(self, &downcast_nodes(nodes), node).map(erase_nodes)
    }

    fn role(&self, nodes: &[AnyConfig], node: NodeId) -> String {
        Scenario::role(self, &downcast_nodes(nodes), node)
    }

    fn valid(&self, case: &AnyCase) -> bool {
        let links = case.network.profile == Profile::Stream || !Scenario::shape(self).ordered;
        links && Scenario::valid(self, &typed(case))
    }

    fn format(&self) -> Format {
        Format::of_protocol::<OpOf<S>, ConfigOf<S>>()
    }

    fn supports(&self, case: &AnyCase) -> Result<(), String> {
        case.check_for_protocol()?;
        match &case.mutant {
            Some(Mutant::Own(id)) if Scenario::mutants(self).iter().all(|own| own.id != id) => {
                Err(unknown_mutant(&Scenario::name(self), id))
            }
            _ => Ok(()),
        }
    }

    fn expected(&self, mutant: Option<&Mutant>) -> Expected {
        let own = |id| Scenario::mutants(self).iter().find(|planted| planted.id == id);
        match mutant {
            None => Scenario::shape(self).expected,
            Some(Mutant::Own(id)) => own(id).map_or(Expected::Violated, |planted| planted.expected),
            Some(Mutant::Generic(_)) => Expected::Violated,
        }
    }
}

impl<S: Scenario> Erased for S {
    fn about(&self) -> String {
        Scenario::about(self)
    }

    fn focus(&self) -> Option<Focus> {
        self.catalog_entry().focus
    }

    fn suits_focus(&self, case: &AnyCase) -> bool {
        let ops = Vec::from_iter(case.calls.iter().map(|call| call.op.get()));
        (self.catalog_entry().suits_focus)(&ops)
    }

    fn terms(&self) -> &'static [Term] {
        self.catalog_entry().terms
    }

    fn mutants(&self) -> Vec<AnyPlanted<'_>> {
        let mut mutants = Vec::new();
        for own in Scenario::mutants(self) {
            mutants.push(AnyPlanted { id: own.id, about: &own.about, is_built: own.is_built() });
        }
        mutants
    }

    fn run(&self, case: &AnyCase, watch: Watch<'_>) -> (Outcome, Record) {
        judge_with(self, &typed(case), watch)
    }

    #[cfg(all(feature = "madsim", madsim))]
    fn run_on_madsim(&self, case: &AnyCase, streams: bool, recording: bool) -> (Outcome, Record) {
        crate::engines::madsim::run(self, &typed(case), streams, recording)
    }

    #[cfg(all(feature = "real", unix, not(madsim)))]
    fn deployable(&self) -> &dyn Deployable {
        self
    }
}
