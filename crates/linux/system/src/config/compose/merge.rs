//! Combines a Compose service with the table of the same name in the `tribunal.toml`.
//!
//! The table's own keys win, and the service fills in the others. What the service says beyond
//! those keys is returned as [`Managed`].

use super::service::Service;
use super::{Condition, Managed, Services};
use crate::config::file::{GroupTable, Paths, is_reserved};
use crate::config::mistake::{Mistake, mistake};
use crate::config::validate::MAX_GROUP_NAME;
use crate::config::values::{Count, Time};
use serde_json::Value;
use service::lifecycle::{Policy, Rules};
use std::collections::{BTreeMap, BTreeSet};
use toml::Spanned;

/// How much of its own name a renamed service keeps, so that a suffix still fits.
const MAX_STEM: usize = 50;

/// Completes the table of the service with this name. `key` is the place that errors point to.
pub(super) fn merge(
    table: &mut GroupTable,
    name: &str,
    all: &Services,
    document: &Value,
    key: &Spanned<Paths>,
) -> Result<Managed, Mistake> {
    let service = &all[name];
    if let Some(replicas @ 2..) = service.replicas
        && table.count.is_none()
    {
        let too_many = |why| mistake(key, format!("the replicas of {name}: {why}"));
        table.count = Some(Count::new(replicas).or_else(too_many)?);
    }

    if service.address.is_some() {
        let holders = all.values().filter(|other| other.address == service.address).count();
        if holders > 1 || table.count() > 1 {
            return mistake(key, format!("another machine has the `ipv4_address` of {name}"));
        }
    }

    let spanned = |text: &String| Spanned::new(key.span(), text.clone());
    let aliases = further_aliases(table, name, all);
    table.aliases.extend(aliases.iter().map(spanned));

    // An entry of the table's own `after` always waits until the other machine is ready.
    let mut conditions = BTreeMap::new();
    for (other, condition) in &service.needs {
        if all.contains_key(other) && !table.after.contains(&spanned(other)) {
            table.after.push(spanned(other));
            conditions.insert(other.clone(), *condition);
        }
    }

    // The rules depend on which of `job` and `stop_grace` the user has typed.
    let rules = rules(table, service);
    let must_complete = |other: &Service| other.needs.get(name) == Some(&Condition::Completed);
    table.job.get_or_insert(all.values().any(must_complete));
    table.stop_grace = table.stop_grace.or(service.stop_grace.map(Time));

    Ok(Managed {
        is_service: true,
        is_stock: !service.is_built,
        rules,
        conditions,
        renamed: needs_other_name(table, name, all).then(|| other_name(name)),
        names: docker_names(table, name, all, document),
        has_fixed_address: service.address.is_some(),
        shares_volume: false,
        volumes: service.written_volumes().map(str::to_owned).collect(),
    })
}

/// Returns the aliases of a service that its table does not have yet.
fn further_aliases(table: &GroupTable, name: &str, all: &Services) -> BTreeSet<String> {
    let links = all.values().flat_map(|service| &service.links).filter(|link| link.service == name);
    let aliases = all[name].aliases.iter().chain(links.map(|link| &link.alias));
    let mut aliases: BTreeSet<_> = aliases.map(|alias| alias.to_lowercase()).collect();

    // A single machine has the service's name. Replicas are numbered, and share it as an alias.
    if table.count() == 1 {
        aliases.remove(&name.to_lowercase());
    } else {
        aliases.insert(name.to_lowercase());
    }

    aliases.retain(|alias| table.aliases.iter().all(|own| own.get_ref() != alias));
    aliases
}

/// Returns Docker's rules for a service, as far as its table does not replace them.
fn rules(table: &GroupTable, service: &Service) -> Rules {
    let policy = service.rules.restart.unwrap_or_default();
    let is_server =
        policy == Policy::Always || table.ready.is_some() || !service.rules.ports.is_empty();

    Rules {
        restart: table.restart.is_none().then_some(policy),
        may_finish: !is_server && table.job.is_none(),
        mixes_stops: table.stop_grace.is_none(),
        ports: if table.ready.is_none() { service.rules.ports.clone() } else { Vec::new() },
        health: service.rules.health,
    }
}

/// Returns whether a service's name is not valid for machines, or is taken.
fn needs_other_name(table: &GroupTable, name: &str, all: &Services) -> bool {
    let is_numbered = table.count.is_some();

    // The service `db-1` would have the name of the first replica of `db`.
    let names_replica = |other: &str| {
        let Some((stem, number)) = other.rsplit_once('-') else { return false };
        is_numbered && stem == name && number.parse().is_ok_and(|n: u16| n <= table.count())
    };
    // Of two names that differ only in case, the first in byte order keeps its name.
    let is_same_host = |other: &str| other < name && other.eq_ignore_ascii_case(name);

    is_reserved(name, is_numbered)
        || name.len() > MAX_GROUP_NAME
        || !name.contains(char::is_alphabetic)
        || all.keys().any(|other| names_replica(other) || is_same_host(other))
}

/// Returns the machine name for a service whose own name cannot be used. Saved cases store it.
fn other_name(name: &str) -> String {
    if name.len() <= MAX_STEM {
        return format!("{name}_service");
    }

    // A 16-bit hash distinguishes long names with the same prefix.
    let hash = name.bytes().fold(0, |hash, byte| node::mix(hash, byte.into())) >> 48;
    format!("{name:.MAX_STEM$}_{hash:x}")
}

/// Returns the names that Docker gives each replica, such as `shop-db-1` and `db.shop_default`.
fn docker_names(
    table: &GroupTable,
    name: &str,
    all: &Services,
    document: &Value,
) -> Vec<Vec<String>> {
    let project = document["name"].as_str().unwrap_or("tribunal");
    let keys = &document["services"][name];
    let networks = keys["networks"].as_object().into_iter().flat_map(|networks| networks.keys());
    let networks: Vec<_> =
        networks.filter_map(|key| document["networks"][key]["name"].as_str()).collect();

    // A link adds the numbered name even to a container that has a `container_name`.
    let is_linked =
        all.values().flat_map(|service| &service.links).any(|link| link.service == name);
    let has_numbered_name = keys["container_name"].is_null() || is_linked;

    let names_of = |number: u16| {
        let mut own = Vec::new();
        if has_numbered_name {
            own.push(format!("{project}-{name}-{number}"));
        }
        own.push(name.to_owned());

        let mut names = Vec::new();
        for plain in own.iter().chain(table.aliases.iter().map(Spanned::get_ref)) {
            names.extend(networks.iter().map(|network| format!("{plain}.{network}")));
        }
        names.extend(own);
        names
    };
    (1..=table.count()).map(names_of).collect()
}
