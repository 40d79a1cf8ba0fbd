//! Damaged and hostile archives, and the limits.

use crate::common::{Builder, Layer, write_blob, write_tag};
use crate::{Fixture, Rng, SAMPLE, assert_fails, gzip, image_of, listing, sample, zstd};
use image::limits;
use serde_json::json;
use std::fs;
use tar::EntryType;

#[track_caller]
fn assert_refused(layer: Layer, expected: &str) {
    let fixture = Fixture::new();
    assert_fails(fixture.load_image(&image_of([layer])), expected);
    assert_eq!((fixture.count("records"), fixture.count("partial")), (0, 0));
}

#[test]
fn entries_never_reach_the_host() {
    let fixture = Fixture::new();
    fs::create_dir(fixture.path("outside")).unwrap();
    fs::write(fixture.path("outside/kept"), "host").unwrap();
    let outside = fixture.path("outside").display().to_string();
    let layer = Layer::new().file(&format!("{outside}/absolute"), "").symlink("out", &outside);
    let layer = layer.file("out/linked", "").whiteout("out/kept").opaque("out");
    let layer = layer.symlink("up", "../../../../..").file("up/escaped", "1");
    let files = listing(fixture.load_image(&image_of([layer])));
    assert!(files.contains(&"/escaped = 1".to_owned()), "{files:?}");
    assert!(files.contains(&format!("{outside}/linked = ")), "{files:?}");
    assert_eq!(fs::read_dir(&outside).unwrap().count(), 1);
    assert_refused(Layer::new().hard_link("a", &format!("{outside}/kept")), "is not a file");
}

#[test]
fn manifests_never_reach_the_host() {
    let (fixture, image) = (Fixture::new(), image_of([Layer::new().file("a", "")]));
    fs::write(fixture.path("layer.tar"), &image.layers[0]).unwrap();
    let host = fixture.path("layer.tar").display().to_string();
    for name in [&host, "layer.tar", "../layer.tar", "link", "loop"] {
        let manifest = json!([{"Config": "config.json", "Layers": [name]}]).to_string();
        let members = image.members().symlink("link", &host).symlink("loop", "loop");
        let archive = members.file("manifest.json", manifest).to_tar();
        assert_fails(fixture.load_archive(&archive), "it has no file");
    }
    let digest = "sha256:../../../layer.tar";
    fs::create_dir(fixture.path("layout")).unwrap();
    write_tag(&fixture.path("layout"), "a", json!({"digest": digest}));
    assert_fails(fixture.load("oci:layout:a"), "is not a SHA-256 digest");
    let mut image = image;
    image.document["rootfs"]["diff_ids"] = json!([digest]);
    assert_fails(fixture.load_image(&image), "is not a SHA-256 digest");
}

#[test]
fn invalid_entries_are_refused() {
    let new = Layer::new;
    assert_refused(
        new().file("a/../../\x1b[2J", ""),
        "`a/../../\\u{1b}[2J`: its path contains `..`",
    );
    assert_refused(new().file("a", "").hard_link("b", "../a"), "contains `..`");
    assert_refused(new().hard_link("a", "missing"), "`missing` is not a file");
    assert_refused(new().directory("a").hard_link("b", "a"), "`a` is not a file");
    assert_refused(new().symlink("a", ""), "has no target");
    assert_refused(new().symlink(".", "a"), "the root is not a directory");
    assert_refused(new().file("a", "").file("a/b", ""), "its parent is not a directory");
    assert_refused(new().symlink("a", "a").file("a/b", ""), "too many levels");
    assert_refused(new().file("a/.wh...", ""), "the whiteout names no file");
    assert_refused(new().file(&format!("{}\0b", "a".repeat(100)), ""), "NUL");
    assert_refused(new().entry(EntryType::new(b'Z'), "a", "", b""), "unknown entry type");
    assert_refused(new().file("a", "").header(|header| header.set_uid(1 << 32)), "owner or group");
    let map = new().entry(EntryType::XHeader, "pax", "", b"22 GNU.sparse.map=3,9\n");
    assert_refused(map.file("a", "12345"), "invalid sparse map");
    let image = Builder::new(json!({"Env": ["A=\0"]}));
    assert_fails(Fixture::new().load_image(&image), "NUL");
}

#[test]
fn limits_are_enforced() {
    let new = Layer::new;
    assert_refused(new().file("a", "").header(|header| header.set_size(limits::BYTES)), "16 GiB");
    let hole = new().entry(EntryType::XHeader, "pax", "", b"34 GNU.sparse.size=99999999999999\n");
    assert_refused(hole.file("a", ""), "16 GiB");
    assert_refused(new().file(&"a".repeat(256), ""), "longer than 255 bytes");
    assert_refused(new().symlink("a", &"a/".repeat(2048)), "4095 bytes");
    assert_refused(new().file(&"a".repeat(2 << 20), ""), "exceeds 1 MiB");
    assert_refused(new().directory(&"a/".repeat(limits::DEPTH + 1)), "nested deeper");

    let fixture = Fixture::new();
    let deepest = image_of([new().directory(&"a/".repeat(limits::DEPTH)), new().opaque(".")]);
    assert_eq!(listing(fixture.load_image(&deepest)).len(), 0);
    assert_fails(fixture.load_image(&image_of(vec![new(); 257])), "256 layers");
    assert_fails(fixture.load_image(&image_of([]).tar(vec![0; 2 << 20])), "exceeds 1 MiB");
    let large = sample().members().file("config.json", vec![b' '; 9 << 20]);
    assert_fails(fixture.load_archive(&large.to_tar()), "limit of 8 MiB");

    // A frame that asks for a window of 2 TiB.
    let mut image = sample();
    image.layers[0] = b"\x28\xb5\x2f\xfd\0\xf8\x01\0\0".to_vec();
    assert_fails(fixture.load_image(&image), "window");

    // Each index names the one below it twice, which makes 2^30 paths.
    let layout = fixture.path("layout");
    let index =
        |manifests| write_blob(&layout, "index", json!({"manifests": manifests}).to_string());
    let top = (0..30).fold(index(json!([])), |below, _| index(json!([below, below])));
    write_tag(&layout, "a", top);
    assert_fails(fixture.load("oci:layout:a"), "64 manifests");
}

#[test]
fn implied_directories_count_as_entries() {
    let deep = |layer: Layer, n| layer.directory(&format!("{n}/{}", "a/".repeat(249)));
    assert_refused((0..4001).fold(Layer::new(), deep), "1000000 entries");
}

#[test]
fn changed_contents_are_refused() {
    let (fixture, mut image) = (Fixture::new(), sample());
    image.layers[0][512] ^= 1;
    assert_fails(fixture.load_image(&image), "layer 1: it is truncated or damaged (its digest is");
    assert_eq!((fixture.count("layers"), fixture.count("partial")), (0, 0));
    image.layers.pop();
    assert_fails(fixture.load_image(&image), "list 1 and 2 layers");

    let layout = fixture.path("layout");
    sample().write_layout(&layout, "a");
    let config = crate::common::digest(sample().document.to_string());
    fs::write(layout.join("blobs").join(config.replace(':', "/")), "{}").unwrap();
    assert_fails(fixture.load("oci:layout:a"), "is damaged");
}

#[test]
fn other_files_are_refused() {
    let fixture = Fixture::new();
    assert_fails(fixture.load_archive(&[b'x'; 2000]), "it is not a tar archive");
    assert_fails(fixture.load_archive(&Layer::new().file("a", "").to_tar()), "`docker save`");
    assert_fails(fixture.load("docker-archive:."), "is not a regular file");
    assert_fails(fixture.load("docker-archive:missing"), "No such file");
}

#[test]
fn truncated_archives_are_refused() {
    let plain = sample().members().to_tar();
    // The last 1,536 bytes are padding, and the end of the manifest.
    for (archive, spare) in [(gzip(&plain), 0), (zstd(&plain), 0), (plain, 1536)] {
        let fixture = Fixture::new();
        for length in (0..archive.len() - spare).step_by(archive.len() / 40) {
            assert_fails(fixture.load_archive(&archive[..length]), "cannot load the image");
        }
        assert_eq!(listing(fixture.load_archive(&archive)), SAMPLE);
    }
}

/// Damages archives at random. Each is refused, or has exactly the original files.
#[test]
fn mutated_archives_never_yield_other_files() {
    for seed in 0..300 {
        let (fixture, mut image, mut rng) = (Fixture::new(), sample(), Rng(seed));
        image.layers = vec![gzip(&image.layers[0]), zstd(&image.layers[1])];
        let mut archive = image.members().to_tar();
        let used: Vec<_> = (0..archive.len()).filter(|at| archive[*at] != 0).collect();
        archive[used[rng.below(used.len())]] = rng.below(256) as u8;
        match fixture.load_archive(&archive) {
            Ok(image) => assert_eq!(listing(Ok(image)), SAMPLE, "seed {seed}"),
            error => assert_fails(error, "cannot load the image"),
        }
    }
}
