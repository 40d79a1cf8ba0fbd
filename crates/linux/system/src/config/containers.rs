//! The containers that a file's machines and its workload run in.

use super::file::{File, Group, Ready, Script, WorkloadImage};
use super::mistake::{Mistake, mistake};
use crate::shell;
use service::driver::load_image;
use service::{Container, Mount};
use toml::Spanned;

/// Gives each table that has an image its container.
pub(crate) fn describe(file: &mut File) -> Result<(), Mistake> {
    for group in file.machines.values_mut() {
        if let Some(image) = &group.image {
            group.container =
                Some(group.container.take().unwrap_or_default().image(image.get_ref()));
        }
        apply_keys(group)?;
    }
    if let Some(workload) = &mut file.workload
        && let Some(WorkloadImage::Name(name)) = workload.image.as_ref().map(Spanned::get_ref)
    {
        workload.container = Some(Container::new(name));
    }
    Ok(())
}

fn apply_keys(group: &mut Group) -> Result<(), Mistake> {
    let Group { command, user, volumes, prepare, run, .. } = &*group;
    let Some(mut container) = group.container.clone() else {
        let keys = [
            ("command", command.as_ref().map(Spanned::span)),
            ("user", user.as_ref().map(Spanned::span)),
            ("volumes", volumes.first().map(Spanned::span)),
            ("prepare", prepare.as_ref().map(Spanned::span)),
        ];
        return match keys.into_iter().find_map(|(key, span)| Some((key, span?))) {
            Some((key, span)) => {
                mistake(&Spanned::new(span, ()), format!("`{key}` needs an `image`"))
            }
            None => Ok(()),
        };
    };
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
    group.container = Some(container);
    Ok(())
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
pub(crate) fn load(file: &File) -> Result<(), String> {
    for (name, group) in &file.machines {
        let ready = group.ready.iter().filter_map(|ready| match ready.get_ref() {
            Ready::Command(text) => Some(text.as_str()),
            _ => None,
        });
        let state =
            file.workload.iter().flat_map(|workload| &workload.state).map(|state| state.get_ref());
        let state = state
            .filter(|state| state.machine() == Some(name.get_ref()))
            .map(|state| state.script());
        let scripts = texts([&group.setup, &group.run, &group.upgrade]).chain(ready).chain(state);
        check(group.container.as_ref(), scripts)
            .map_err(|why| format!("[machines.{name}]: {why}"))?;
    }
    file.workload.iter().try_for_each(|workload| {
        // `fault` is a shell script.
        let fault = workload.script.as_ref().map(|_| "fault $VERB");
        let scripts = texts([&workload.setup, &workload.run, &workload.r#final]).chain(fault);
        let requests = crate::requests::declared::scripts(file);
        let scripts = scripts.chain(requests.iter().map(|request| request.get_ref().as_str()));
        check(workload.container.as_ref(), scripts).map_err(|why| format!("[workload]: {why}"))
    })
}

fn texts(scripts: [&Option<Script>; 3]) -> impl Iterator<Item = &str> {
    scripts.into_iter().flatten().map(|script| script.get_ref().as_str())
}

fn check<'a>(
    container: Option<&Container>,
    mut scripts: impl Iterator<Item = &'a str>,
) -> Result<(), String> {
    let Some(container) = container else { return Ok(()) };
    let has_shell = load_image(container)?.has_shell;
    match scripts.find(|script| !has_shell && shell::plain_words(script).is_none()) {
        Some(script) => Err(format!(
            "the image has no /bin/sh, which {script:?} needs: write only a program and arguments"
        )),
        None => Ok(()),
    }
}
