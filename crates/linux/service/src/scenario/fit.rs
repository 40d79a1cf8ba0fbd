//! Fits a saved case to a test whose machines have changed since.

use super::{Config, Name, Service, ServiceCase};
use explorer::repro;
use explorer::shrink::edit::{depends_on, remove_from, renumber};
use explorer::subject::SavedCase;
use node::NodeId;

impl Service {
    /// Returns a saved case with the machines that the test has now, and whether any of its own
    /// was renamed or removed. Returns `None` if it needs no change, or cannot be read. The first
    /// `skip` new machines do not stand for an old one.
    pub(crate) fn fit(&self, saved: &SavedCase, skip: usize) -> Option<(SavedCase, bool)> {
        let mut repro = super::parse(saved).ok()?;
        let old = repro.case.nodes.clone();
        let mut names = Vec::new();
        for group in &self.groups {
            let count = old.iter().filter(|node| node.name.0 == group.name).count() as u16;
            let count = count.clamp(*group.count.start(), *group.count.end());
            names.extend(vec![Name(group.name.clone()); count.into()]);
        }
        // Each machine keeps its group if it can. Otherwise it stands for one that is new.
        let mut sources: Vec<Option<usize>> = vec![None; names.len()];
        let mut unused: Vec<usize> = (0..old.len()).collect();
        for (source, name) in sources.iter_mut().zip(&names) {
            *source = unused
                .iter()
                .position(|index| old[*index].name == *name)
                .map(|position| unused.remove(position));
        }
        let has_lost = !unused.is_empty();
        if !has_lost && names.len() == old.len() {
            return None;
        }
        if skip > 0
            && (!has_lost || skip >= sources.iter().filter(|source| source.is_none()).count())
        {
            return None;
        }
        for source in sources.iter_mut().filter(|source| source.is_none()).skip(skip) {
            *source = (!unused.is_empty()).then(|| unused.remove(0));
        }
        rearrange(&mut repro.case, &sources, &names);
        Some((
            SavedCase {
                text: repro.to_text().ok()? + &repro::tables(&saved.text),
                ..saved.clone()
            },
            has_lost,
        ))
    }
}

/// Gives a case the machines `names`, each in the part of the old machine that `sources` names.
fn rearrange(case: &mut ServiceCase, sources: &[Option<usize>], names: &[Name]) {
    let old = std::mem::take(&mut case.nodes);
    let position = |node: usize| sources.iter().position(|source| *source == Some(node));
    for gone in (0..old.len()).filter(|node| position(*node).is_none()) {
        case.faults.retain(|fault| !depends_on(fault, NodeId(gone as u16)));
        case.faults.iter_mut().for_each(|fault| remove_from(fault, NodeId(gone as u16)));
    }
    renumber(case, |node| match node.index().checked_sub(old.len()) {
        Some(client) => NodeId((names.len() + client) as u16),
        None => NodeId(position(node.index()).unwrap_or(0) as u16),
    });
    for (source, name) in sources.iter().zip(names) {
        let mut config: Config =
            source.map_or_else(|| name.clone().into(), |source| old[source].clone());
        config.name = name.clone();
        case.nodes.push(config);
    }
}
