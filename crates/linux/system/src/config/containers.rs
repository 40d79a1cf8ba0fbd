//! The containers that a file's machines and its workload run in.
//!
//! A container starts from an `image`, or from a Compose service. The keys of a machine's table
//! then change it, as the flags of `docker run` would.

use super::System;
use super::file::{GroupTable, Ready, Script, WorkloadImage};
use super::mistake::{Mistake, mistake};
use crate::requests::declared;
use crate::shell;
use service::driver::load_image;
use service::{Container, Mount};
use toml::Spanned;

/// Gives each table that has an image its container.
pub(super) fn describe(system: &mut System) -> Result<(), Mistake> {
    for (name, table) in &system.file.machines {
        let derived = system.derived.entry(name.get_ref().clone()).or_default();
        let mut container = derived.container.take();
        if let Some(image) = &table.image {
            container = Some(container.unwrap_or_default().image(image.get_ref()));
        }

        match container {
            Some(container) => derived.container = Some(apply_keys(table, container)?),
            None => check_without_image(table)?,
        }
    }

    if let Some(workload) = &system.file.workload
        && let Some(WorkloadImage::Name(name)) = workload.image.as_ref().map(Spanned::get_ref)
    {
        system.workload_container = Some(Container::new(name));
    }
    Ok(())
}

/// Refuses the keys that only a container has.
fn check_without_image(table: &GroupTable) -> Result<(), Mistake> {
    let GroupTable { command, user, volumes, prepare, .. } = table;
    let keys = [
        ("command", command.as_ref().map(Spanned::span)),
        ("user", user.as_ref().map(Spanned::span)),
        ("volumes", volumes.first().map(Spanned::span)),
        ("prepare", prepare.as_ref().map(Spanned::span)),
    ];

    for (key, span) in keys {
        if let Some(span) = span {
            return mistake(&Spanned::new(span, ()), format!("`{key}` needs an `image`"));
        }
    }
    Ok(())
}

fn apply_keys(table: &GroupTable, mut container: Container) -> Result<Container, Mistake> {
    let GroupTable { command, user, volumes, run, .. } = table;
    match command {
        Some(command) if run.is_some() => {
            return mistake(command, "`run` replaces the entrypoint and its `command`: keep one");
        }
        Some(command) => container = container.command(command.get_ref()),
        None => {}
    }
    if let Some(user) = user {
        container = container.user(user.get_ref());
    }
    for volume in volumes {
        container =
            container.mount(parse_volume(volume.get_ref()).or_else(|why| mistake(volume, why))?);
    }
    Ok(container)
}

/// Parses `PATH`, `HOST:PATH` or `HOST:PATH:ro`.
fn parse_volume(text: &str) -> Result<Mount, String> {
    const USAGE: &str =
        r#"expected a volume such as "/data", "./seed:/data" or "./app.conf:/etc/app.conf:ro""#;
    let bind = |host: &str, path: &str| match shell::in_project(host) {
        _ if !path.starts_with('/') => Err(USAGE.to_owned()),
        found if found.exists() => Ok(Mount::bind(found, path)),
        _ => {
            Err(format!("there is no {host} beside this file. For an empty volume, write {path:?}"))
        }
    };
    match text.split(':').collect::<Vec<_>>()[..] {
        [path] if path.starts_with('/') => Ok(Mount::volume(path)),
        [host, path] | [host, path, "rw"] => bind(host, path),
        [host, path, "ro"] => bind(host, path).map(Mount::read_only),
        _ => Err(USAGE.to_owned()),
    }
}

/// Loads all images, and checks that each can run its table's commands.
pub(crate) fn load(system: &System) -> Result<(), String> {
    let workload = system.file.workload.as_ref();
    let state = workload.and_then(|workload| workload.state.as_ref()).map(Spanned::get_ref);

    for group in system.groups() {
        let GroupTable { setup, run, upgrade, ready, .. } = group.table;
        let mut scripts = Vec::from_iter(texts([setup, run, upgrade]));
        if let Some(Ready::Command(script)) = ready.as_ref().map(Spanned::get_ref) {
            scripts.push(script);
        }
        if let Some(state) = state.filter(|state| state.machine() == Some(group.name())) {
            scripts.push(state.script());
        }

        check(group.container, &scripts)
            .map_err(|why| format!("[machines.{}]: {why}", group.name()))?;
    }

    let Some(workload) = workload else { return Ok(()) };
    let requests = declared::scripts(&system.file);
    let mut scripts = Vec::from_iter(texts([&workload.setup, &workload.run, &workload.r#final]));
    // The command `fault` is itself a shell script.
    if workload.script.is_some() {
        scripts.push("fault $VERB");
    }
    scripts.extend(requests.iter().map(|request| request.get_ref().as_str()));

    check(system.workload_container.as_ref(), &scripts).map_err(|why| format!("[workload]: {why}"))
}

fn texts(scripts: [&Option<Script>; 3]) -> impl Iterator<Item = &str> {
    scripts.into_iter().flatten().map(|script| script.get_ref().as_str())
}

/// Loads a container's image, and refuses a script that needs a shell if the image has none.
fn check(container: Option<&Container>, scripts: &[&str]) -> Result<(), String> {
    let Some(container) = container else { return Ok(()) };
    let has_shell = load_image(container)?.has_shell;
    match scripts.iter().find(|script| !has_shell && shell::plain_words(script).is_none()) {
        Some(script) => Err(format!(
            "the image has no /bin/sh, which {script:?} needs: write only a program and arguments"
        )),
        None => Ok(()),
    }
}
