//! Names, through stubs of docker, podman and skopeo. No test can find the real tools.

use crate::common::{Builder, Layer, digest};
use crate::{Fixture, SAMPLE, assert_fails, image_of, listing, sample};
use image::Source;
use serde_json::json;
use std::fs;
use std::os::unix::fs::symlink;

fn with_tools(tools: &[&str]) -> Fixture {
    let fixture = Fixture::new();
    let bin = fixture.path("bin");
    fs::create_dir(&bin).unwrap();
    for tool in tools {
        symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tool.sh"), bin.join(tool)).unwrap();
    }
    for program in ["cat", "cp"] {
        symlink(format!("/bin/{program}"), bin.join(program)).unwrap();
    }
    fixture
}

/// Puts an image into a store, and returns its id there.
fn store(fixture: &Fixture, store: &str, image: &Builder) -> String {
    let id = digest(image.document.to_string());
    let described = json!([{
        "Id": id, "Os": "linux", "Architecture": image.document["architecture"],
        "RootFS": {"Layers": image.document["rootfs"]["diff_ids"]},
        "Config": image.document["config"],
        "RepoDigests": ["mirror.test/app@sha256:11", "app@sha256:22"],
    }]);
    fs::write(fixture.path(&format!("{store}.json")), described.to_string()).unwrap();
    image.write_archive(fixture.path(&format!("{store}.tar")));
    id
}

/// Returns the calls since the last time.
fn calls(fixture: &Fixture) -> Vec<String> {
    let calls = fs::read_to_string(fixture.path("calls")).unwrap_or_default();
    fs::write(fixture.path("calls"), "").unwrap();
    calls.lines().map(str::to_owned).collect()
}

#[test]
fn docker_pulls_and_saves_only_when_needed() {
    let (fixture, inspect) = (with_tools(&["docker", "podman"]), "docker image inspect app:1");
    let save = format!("docker save {}", store(&fixture, "remote", &sample()));
    let (image, progress) = fixture.load_with_progress("app:1");
    let pull = "docker pull --platform linux/amd64 app:1";
    assert_eq!(calls(&fixture), [inspect, "docker version", pull, inspect, &save]);
    assert_eq!(progress[..2], ["pulling app:1 with docker", "0123456789ab: Pull complete"]);
    let first = image.clone().unwrap();
    assert_eq!(first.registry_digest.as_deref(), Some("app@sha256:22"));
    assert_eq!(fixture.cache.find(&first.id), Ok(Some(first)));

    assert_eq!(fixture.load_with_progress("app:1"), (image.clone(), vec![]));
    assert_eq!(calls(&fixture), [inspect]);
    assert_eq!(listing(image), SAMPLE);

    let rebuilt = store(&fixture, "docker", &image_of([Layer::new().file("new", "1")]));
    assert_eq!(listing(fixture.load("app:1")), ["/new = 1"]);
    assert_eq!(calls(&fixture), [inspect, &format!("docker save {rebuilt}")]);
}

#[test]
fn a_new_id_alone_is_not_saved() {
    let (fixture, mut image) = (with_tools(&["docker"]), sample());
    let (id, first) = (store(&fixture, "docker", &image), fixture.load("app").unwrap());
    image.document["created"] = "later".into();
    assert_ne!(store(&fixture, "docker", &image), id);
    assert_eq!(fixture.load_with_progress("app"), (Ok(first), vec![]));
}

#[test]
fn health_times_are_refreshed_under_the_same_id() {
    let (fixture, mut image) = (with_tools(&["docker"]), sample());
    let mut load = |retries: u32| {
        image.document["config"] =
            json!({"Healthcheck": {"Test": ["CMD", "x"], "Retries": retries}});
        store(&fixture, "docker", &image);
        let loaded = fixture.load("app").unwrap();
        assert_eq!(loaded.config.health_times.retries, retries);
        loaded.id
    };
    let id = load(1);
    assert_eq!(load(2), id);
    // Earlier releases did not write the field.
    for directory in ["images/names", "images/records"] {
        for file in fs::read_dir(fixture.cache.path().join(directory)).unwrap().flatten() {
            let text = fs::read_to_string(file.path()).unwrap();
            fs::write(file.path(), text.replace("health_times", "unknown")).unwrap();
        }
    }
    assert_eq!(fixture.cache.find(&id).unwrap().unwrap().config.health_times.retries, 0);
    assert_eq!(load(2), id);
}

#[test]
fn podman_takes_over_from_a_stopped_daemon() {
    let fixture = with_tools(&["docker", "podman"]);
    fs::write(fixture.path("docker.down"), "").unwrap();
    assert_fails(fixture.load("app"), "docker is installed, but failed: Cannot connect");
    store(&fixture, "remote", &sample());
    assert_eq!(listing(fixture.load("app")), SAMPLE);
    let pull = "podman pull --platform linux/amd64 docker.io/library/app".to_owned();
    assert!(calls(&fixture).contains(&pull));
}

#[test]
fn skopeo_copies_once() {
    let fixture = with_tools(&["skopeo"]);
    let manifest = sample().write_manifest(&fixture.path("layout"));
    let manifest = manifest["digest"].as_str().unwrap();
    let remote = fixture.path("remote");
    fs::rename(fixture.path("layout/blobs/sha256"), &remote).unwrap();
    fs::rename(remote.join(&manifest["sha256:".len()..]), remote.join("manifest.json")).unwrap();
    let name = format!("registry.test:5000/app:1@{manifest}");
    let image = fixture.load(&name);
    let pinned = format!("registry.test:5000/app@{manifest}");
    assert!(calls(&fixture)[1].contains(&format!(" docker://{pinned} ")));
    assert_eq!(image.clone().unwrap().registry_digest, Some(pinned));
    assert_eq!((fixture.load(&name), calls(&fixture)), (image.clone(), vec![]));
    assert_eq!(listing(image), SAMPLE);
}

#[test]
fn failures_say_what_to_do() {
    assert_fails(with_tools(&[]).load("app"), "needs docker, podman or skopeo: install one");
    let fixture = with_tools(&["docker"]);
    assert_fails(fixture.cache.load(&Source::Name("--help".into()), &mut |_| {}), "not an image");
    assert_eq!(calls(&fixture).len(), 0);
    assert_fails(fixture.load("app"), "`docker pull` failed: Error response from daemon: pull");
    let mut image = sample();
    image.document["architecture"] = json!("arm64");
    store(&fixture, "docker", &image);
    assert_fails(fixture.load("app"), "docker has it for linux/arm64");
    fs::write(fixture.path("docker.down"), "").unwrap();
    assert_fails(fixture.load("app"), "Is the docker daemon running?");
}
