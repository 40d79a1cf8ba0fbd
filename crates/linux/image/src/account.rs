//! Looks up a user in an image's `/etc/passwd` and `/etc/group`, by Docker's rules.

use crate::archive::{open_regular, read_document};
use crate::cache::Image;
use crate::error::{Error, Result, bail, escape};
use crate::tree::{Kind, Tree};
use std::collections::{BTreeMap, BTreeSet};

/// The credentials and home directory of a container's first process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// The user id.
    pub user: u32,
    /// The primary group id.
    pub group: u32,
    /// The supplementary groups, sorted. As under Docker, they include the primary group.
    pub groups: Vec<u32>,
    /// The default for `HOME`.
    pub home: String,
}

impl Image {
    /// Resolves `USER` or `USER:GROUP`, where each is a name or a number. An empty user is root.
    pub fn account(&self, tree: &Tree, user: &str) -> Result<Account, Error> {
        let (user, group) = user.split_once(':').unwrap_or((user, ""));
        let (passwd, groups) = (read(tree, "/etc/passwd")?, read(tree, "/etc/group")?);
        let (uid, row) = find(&passwd, if user.is_empty() { "0" } else { user }, "/etc/passwd")?;
        let field = |index: usize| row.get(index).copied().filter(|field| !field.is_empty());
        let (gid, mut others) = match group {
            "" => {
                let members = rows(&groups).filter(|(_, group)| {
                    group
                        .get(3)
                        .is_some_and(|list| list.split(',').any(|member| Some(member) == field(0)))
                });
                let gid = field(3).and_then(parse_id).unwrap_or(0);
                (gid, members.map(|(gid, _)| gid).collect())
            }
            _ => (find(&groups, group, "/etc/group")?.0, BTreeSet::new()),
        };
        others.insert(gid);
        let home = field(5).unwrap_or("/").to_owned();
        Ok(Account { user: uid, group: gid, groups: others.into_iter().collect(), home })
    }

    /// Returns the id of each group in `/etc/group`, if the image has that file.
    pub fn groups(&self, tree: &Tree) -> Result<BTreeMap<String, u32>, Error> {
        let mut groups = BTreeMap::new();
        for (id, row) in rows(&read(tree, "/etc/group")?) {
            groups.entry(row[0].to_owned()).or_insert(id);
        }
        Ok(groups)
    }
}

fn read(tree: &Tree, name: &str) -> Result<String> {
    match tree.resolve(name.as_bytes()).map(|node| &tree.nodes[node].kind) {
        Some(Kind::File { path, .. }) => {
            Ok(String::from_utf8_lossy_owned(read_document(open_regular(path)?, &name)?))
        }
        _ => Ok(String::new()),
    }
}

fn parse_id(text: &str) -> Option<u32> {
    text.parse().ok().filter(|id| i32::try_from(*id).is_ok())
}

/// Returns the id and the fields of each valid line.
fn rows(table: &str) -> impl Iterator<Item = (u32, Vec<&str>)> {
    let lines =
        table.lines().map(str::trim).filter(|line| !line.starts_with('#') && !line.contains('\0'));
    let rows = lines.map(|line| line.split(':').collect::<Vec<_>>());
    rows.filter_map(|row| Some((parse_id(row.get(2)?)?, row)))
}

/// Finds the first line for a name or a number. A number needs no line.
fn find<'a>(table: &'a str, key: &str, file: &str) -> Result<(u32, Vec<&'a str>)> {
    let found = match parse_id(key) {
        Some(id) => rows(table).find(|row| row.0 == id).or(Some((id, Vec::new()))),
        None => rows(table).find(|row| row.1[0] == key),
    };
    let Some(found) = found else { bail!("the image's {file} has no entry for `{}`", escape(key)) };
    Ok(found)
}
