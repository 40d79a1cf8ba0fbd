//! Tests how images are named and loaded: archive formats, platforms and run settings.

use crate::common::{Builder, Layer, digest, write_blob, write_tag};
use crate::{Fixture, SAMPLE, assert_fails, gzip, image_of, listing, sample, zstd};
use image::{Config, Kind, Source};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, symlink};
use std::path::Path;
use std::process::Command;
use tar::EntryType;

fn for_platform(mut descriptor: Value, os: &str, architecture: &str) -> Value {
    descriptor["platform"] = json!({"os": os, "architecture": architecture});
    descriptor
}

fn write_index(layout: &Path, manifests: &[Value]) -> Value {
    write_blob(layout, "index.v1+json", json!({"manifests": manifests}).to_string())
}

fn tar_of(directory: &Path) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    tar.append_dir_all(".", directory).unwrap();
    tar.into_inner().unwrap()
}

#[test]
fn sources_are_parsed() {
    let parse = |text| Source::parse(text, Path::new("/base"));
    for (text, shown) in [
        ("docker-archive:a.tar", "docker-archive:/base/a.tar"),
        ("docker-archive:/a:b.tar", "docker-archive:/a:b.tar"),
        ("oci:out", "oci:/base/out"),
        ("oci:out:redis:7", "oci:/base/out:redis:7"),
    ] {
        assert_eq!(parse(text).unwrap().to_string(), shown);
        assert_eq!(parse(shown), parse(text));
    }
    for name in ["redis", "postgres:17", "localhost:5000/a/b_c:1.0-x", "a:1@sha256:0f"] {
        assert_eq!(parse(name), Ok(Source::Name(name.to_owned())));
    }
    for name in ["", "-v", "--help", "a b", "a\x1b", "docker://a", "dir:/a", "dir:a/b", "a:", "./a"]
    {
        assert_fails(parse(name), "is not an image");
    }
    assert_fails(parse("oci::tag"), "expected a directory");
    assert_fails(parse("docker-archive:"), "expected a file");
}

#[test]
fn every_transport_and_compression_has_one_identity() {
    // Saved cases contain an image's identity, so this value must never change.
    let id = "sha256:ef721e7d8418eea07dfa867a2ee5a5f13463b7bf4699b8b8da28686ad0259226";
    // Compresses a layer as two concatenated streams, each followed by `between`.
    let halves = |bytes: &[u8], pack: fn(&[u8]) -> Vec<u8>, between: &[u8]| {
        [&pack(&bytes[..700]), between, &pack(&bytes[700..]), between].concat()
    };
    type Pack<'a> = &'a dyn Fn(&[u8]) -> Vec<u8>;
    let packers: [Pack; 5] =
        [&<[u8]>::to_vec, &gzip, &zstd, &|bytes| halves(bytes, gzip, b""), &|bytes| {
            // A skippable zstd frame with three bytes, which a decoder must ignore.
            halves(bytes, zstd, b"\x50\x2a\x4d\x18\x03\0\0\0abc")
        }];
    for pack in packers {
        let mut image = sample();
        image.layers = image.layers.iter().map(|layer| pack(layer)).collect();
        let [a, b, c, d] = [(); 4].map(|()| Fixture::new());
        image.write_layout(a.path("layout"), "tag");
        for image in [
            a.load("oci:layout:tag"),
            a.load("oci:layout"),
            b.load_archive(&tar_of(&a.path("layout"))),
            c.load_image(&image),
            d.load_archive(&pack(&sample().members().to_tar())),
        ] {
            assert_eq!(image.as_ref().unwrap().id, id);
            assert_eq!(listing(image), SAMPLE);
        }
    }
}

#[test]
fn the_identity_covers_only_layers_and_run_settings() {
    let fixture = Fixture::new();
    let id = |settings| fixture.load_image(&Builder::new(settings)).unwrap().id;
    let same = json!({"Labels": {"a": "b"}, "Cmd": null, "Env": [], "User": "", "Volumes": null,
        "WorkingDir": "/", "StopSignal": "", "Healthcheck": {"Test": ["NONE"]}});
    assert_eq!(id(same), id(json!(null)));
    let ids = [
        json!({}),
        json!({"Cmd": ["a"]}),
        json!({"Entrypoint": ["a"]}),
        json!({"User": "a"}),
        json!({"WorkingDir": "/a"}),
        json!({"Env": ["a=b"]}),
        json!({"Healthcheck": {"Test": ["CMD", "a"]}}),
        json!({"Volumes": {"/a": {}}}),
        json!({"ExposedPorts": {"1/tcp": {}}}),
        json!({"StopSignal": "2"}),
    ];
    assert_eq!(std::collections::BTreeSet::from(ids.map(id)).len(), 10);
}

#[test]
fn settings_are_normalized() {
    let mut settings = json!({
        "Entrypoint": ["run"], "Cmd": ["a", "b"], "User": "app", "WorkingDir": "/app/",
        "Env": ["A=1", "B=x=y", "UNSET", "A=2"], "StopSignal": "SIGINT",
        "Healthcheck": {"Test": ["CMD-SHELL", "a | b"], "Interval": 5},
        "Volumes": {"/data/": {}, "data": {}, "/../logs": {}},
        "ExposedPorts": {"80": {}, "443/tcp": {}, "53/udp": {}},
    });
    let strings = |texts: &[&str]| texts.iter().map(|text| text.to_string()).collect::<Vec<_>>();
    let expected = Config {
        entrypoint: strings(&["run"]),
        command: strings(&["a", "b"]),
        user: "app".into(),
        directory: "/app".into(),
        variables: vec![("B".into(), "x=y".into()), ("A".into(), "2".into())],
        health_check: Some(strings(&["/bin/sh", "-c", "a | b"])),
        health_times: image::HealthTimes {
            interval: std::time::Duration::from_nanos(5),
            ..Default::default()
        },
        volumes: strings(&["/data", "/logs"]),
        tcp_ports: vec![80, 443],
        stop_signal: Some("SIGINT".into()),
    };
    let config = |settings| Fixture::new().load_image(&Builder::new(settings)).unwrap().config;
    assert_eq!(config(settings.clone()), expected);
    settings["Shell"] = json!(["bash", "-ec"]);
    assert_eq!(config(settings).health_check, Some(strings(&["bash", "-ec", "a | b"])));
}

#[test]
fn old_archives_link_their_repeated_layers() {
    let add = Layer::new().file("a", "1");
    let remove = Layer::new().whiteout("a");
    let image = image_of([add.clone(), remove, add]);
    // The link comes first, so that the layer is not in the cache yet.
    let manifest =
        json!([{"Config": "config.json", "Layers": ["2/layer.tar", "1/layer.tar", "0/layer.tar"]}]);
    let archive = image.members().file("manifest.json", manifest.to_string());
    assert_eq!(listing(Fixture::new().load_archive(&archive.to_tar())), ["/a = 1"]);
}

#[test]
fn docker_25_archives_are_layouts_with_a_manifest() {
    let fixture = Fixture::new();
    let image = sample();
    let layout = fixture.path("layout");
    image.write_layout(&layout, "latest");
    let save = |config: String| {
        let blob = |bytes: &[u8]| digest(bytes).replace("sha256:", "blobs/sha256/");
        write_blob(&layout, "config.v1+json", &config);
        let layers: Vec<_> = image.layers.iter().map(|layer| blob(layer)).collect();
        let manifest = json!([{"Config": blob(config.as_bytes()), "Layers": layers}]);
        fs::write(layout.join("manifest.json"), manifest.to_string()).unwrap();
        listing(Fixture::new().load_archive(&tar_of(&layout)))
    };
    // `manifest.json` may name another platform than the index has.
    assert_eq!(save(image.document.to_string().replace("amd64", "arm64")), SAMPLE);
    fs::write(layout.join("index.json"), r#"{"schemaVersion":2,"manifests":null}"#).unwrap();
    assert_eq!(save(image.document.to_string()), SAMPLE);
}

#[test]
fn nested_indexes_yield_the_amd64_image() {
    let fixture = Fixture::new();
    let layout = fixture.path("layout");
    let absent = || json!({"digest": digest("absent")});
    let mut v3 = for_platform(absent(), "linux", "amd64");
    v3["platform"]["variant"] = json!("v3");
    let mut manifests = vec![
        for_platform(absent(), "unknown", "unknown"),
        for_platform(absent(), "linux", "arm64"),
        for_platform(absent(), "windows", "amd64"),
    ];
    write_tag(&layout, "foreign", write_index(&layout, &manifests));
    manifests.extend([v3, for_platform(sample().write_manifest(&layout), "linux", "amd64")]);
    write_tag(&layout, "all", write_index(&layout, &[write_index(&layout, &manifests)]));
    assert_eq!(listing(fixture.load("oci:layout:all")), SAMPLE);
    assert_fails(fixture.load("oci:layout:foreign"), "built for linux/arm64, windows/amd64, and");
    assert_fails(fixture.load("oci:layout:other"), "no such tag, only all, foreign");
    assert_fails(fixture.load("oci:layout"), "several images, with the tags all, foreign");
    assert_fails(fixture.load("oci:missing"), "index.json: No such file");
}

#[test]
fn an_artifact_without_a_platform_does_not_hide_an_image_with_a_variant() {
    let fixture = Fixture::new();
    let layout = fixture.path("layout");
    let config = write_blob(&layout, "config.v1+json", "{}");
    let artifact = write_blob(&layout, "manifest.v1+json", json!({"config": config}).to_string());
    let mut image = for_platform(sample().write_manifest(&layout), "linux", "amd64");
    image["platform"]["variant"] = json!("v2");

    write_tag(&layout, "signed", write_index(&layout, &[artifact, image]));

    assert_eq!(listing(fixture.load("oci:layout:signed")), SAMPLE);
}

#[test]
fn other_platforms_are_refused() {
    for (key, value) in [("architecture", "arm64"), ("os", "windows")] {
        let mut image = sample();
        image.document[key] = json!(value);
        assert_fails(Fixture::new().load_image(&image), value);
    }
}

#[test]
fn an_archive_must_have_one_image() {
    let other = image_of([]).document.to_string();
    let manifest = json!([
        {"Config": "config.json", "Layers": ["0/layer.tar", "1/layer.tar"]},
        {"Config": "other.json", "Layers": []},
    ]);
    let archive = sample().members().file("other.json", other);
    let archive = archive.file("manifest.json", manifest.to_string());
    assert_fails(Fixture::new().load_archive(&archive.to_tar()), "it contains 2 images");
}

#[test]
fn pax_headers_override_the_entry() {
    // Each PAX record starts with its length. The uid and the negative time do not fit the octal
    // fields of a plain tar header.
    let records = "18 uid=3000000000\n16 mtime=-12.75\n13 path=name\n";
    let layer = Layer::new().entry(EntryType::XGlobalHeader, "global", "", b"13 comment=x\n");
    let layer = layer.entry(EntryType::XHeader, "pax", "", records.as_bytes()).file("short", "");
    let fixture = Fixture::new();
    let tree = fixture.load_image(&image_of([layer])).unwrap().files().unwrap();
    let node = &tree.nodes[tree.resolve(b"name").unwrap()];
    assert_eq!((tree.nodes.len(), node.owner, node.modified), (2, 3_000_000_000, -12));
}

#[test]
fn long_names_and_sparse_files_of_gnu_tar_are_read() {
    let fixture = Fixture::new();
    let root = fixture.path("root");
    let long = "n".repeat(200);
    fs::create_dir_all(root.join(&long)).unwrap();
    let file = File::create(root.join(&long).join("sparse")).unwrap();
    (1..8).for_each(|n| file.write_all_at(b"data", n * 70_000).unwrap());
    file.set_len(600_000).unwrap();
    symlink(format!("{long}/sparse"), root.join("link")).unwrap();
    for format in ["--format=gnu", "--sparse-version=0.0", "--sparse-version=0.1", "--posix"] {
        let mut tar = Command::new("tar");
        tar.args(format.contains("version").then_some("--posix"));
        let tar = tar.args([format, "--sparse", "-cf-", "."]).current_dir(&root).output().unwrap();
        let tree = fixture.load_image(&image_of([]).tar(tar.stdout)).unwrap().files().unwrap();
        let Kind::File { path, size } = &tree.nodes[tree.resolve(b"link").expect(format)].kind
        else {
            panic!("{format}: not a file");
        };
        assert_eq!((tree.nodes.len(), *size), (4, 600_000), "{format}");
        assert!(fs::read(path).unwrap() == fs::read(root.join("link")).unwrap(), "{format}");
    }
}
