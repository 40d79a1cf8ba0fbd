//! The merge of layers, by example and against GNU tar on a real file system.

use crate::common::{Layer, MODIFIED};
use crate::{Fixture, Rng, describe, image_of, listing, walk};
use image::Kind;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tar::EntryType;

fn merged<const N: usize>(layers: [Layer; N]) -> Vec<String> {
    listing(Fixture::new().load_image(&image_of(layers)))
}

fn base() -> Layer {
    Layer::new().file("d/old", "1").file("d/sub/old", "2").symlink("link", "/d")
}

#[test]
fn whiteouts_spare_their_own_layer_in_any_order() {
    let expected = ["/d/", "/d/sub/", "/d/sub/new = 3", "/link -> /d"];
    let new = |layer: Layer| layer.file("d/sub/new", "3");
    for hide in [Layer::opaque, Layer::whiteout] {
        assert_eq!(merged([base(), new(hide(Layer::new(), "d"))]), expected);
        assert_eq!(merged([base(), hide(new(Layer::new()), "d")]), expected);
    }
    assert_eq!(merged([base(), Layer::new().whiteout("d").whiteout("none")]), ["/link -> /d"]);
    assert_eq!(merged([base(), Layer::new().file("a", "").opaque(".")]), ["/a = "]);
}

#[test]
fn an_entry_replaces_one_of_another_type() {
    let file = Layer::new().file("d", "file").whiteout("d/old");
    assert_eq!(merged([base(), file.clone()]), ["/d = file", "/link -> /d"]);
    assert_eq!(merged([base(), file, Layer::new().directory("d")]), ["/d/", "/link -> /d"]);
    // The marker applies to the new directory, and not to the symlink's target.
    let files = merged([base(), Layer::new().directory("link").opaque("link")]);
    assert_eq!(files, ["/d/", "/d/old = 1", "/d/sub/", "/d/sub/old = 2", "/link/"]);
}

#[test]
fn symlinked_parents_resolve_within_the_image() {
    let upper = Layer::new().file("link/new", "3").whiteout("link/sub");
    assert_eq!(merged([base(), upper]), ["/d/", "/d/new = 3", "/d/old = 1", "/link -> /d"]);
}

#[test]
fn devices_are_left_out() {
    let upper = Layer::new().entry(EntryType::Char, "d", "", b"").hard_link("link", "d");
    assert_eq!(merged([base(), upper.entry(EntryType::Fifo, "pipe", "", b"")]), ["/pipe|"]);
}

#[test]
fn nodes_keep_their_attributes_and_links() {
    let lower =
        Layer::new().directory("./").mode(0o750).file("bin/su", "1").mode(0o4755).owner(7, 8);
    let upper = Layer::new().hard_link("a", "./bin/su").hard_link("b", "a").file("bin/su", "2");
    let upper = upper.symlink("bin/up", "../bin/../a").symlink("loop", "loop").symlink("s", "/bin");
    let fixture = Fixture::new();
    let tree = fixture.load_image(&image_of([lower, upper])).unwrap().files().unwrap();
    let node = |path: &str| tree.resolve(path.as_bytes()).map(|node| &tree.nodes[node]);
    let attributes =
        |path| node(path).map(|node| (node.mode, node.owner, node.group, node.modified as u64));
    assert_eq!(attributes("/"), Some((0o750, 0, 0, MODIFIED)));
    assert_eq!(attributes("/bin"), Some((0o755, 0, 0, 0)));
    assert_eq!(attributes("/a"), Some((0o4755, 7, 8, MODIFIED)));
    assert_eq!(describe(&node("/a").unwrap().kind), " = 1");
    for path in ["b", "/s/up", "/../s/../a"] {
        assert_eq!(tree.resolve(path.as_bytes()), tree.resolve(b"/a"), "{path}");
    }
    assert_eq!([node("/loop"), node("/a/"), node("/a/../b"), node("/none")], [None; 4]);
    assert_eq!(tree.nodes.len(), 7);
}

/// A path, its description and mode, and the first path that has the same inode.
type Row = (String, String, u32, usize);

fn rows_on_disk(root: &Path) -> Vec<Row> {
    let (mut pending, mut rows, mut inodes) = (vec![root.to_owned()], Vec::new(), Vec::new());
    while let Some(path) = pending.pop() {
        let metadata = path.symlink_metadata().unwrap();
        let kind = if metadata.is_dir() {
            let mut children: Vec<_> =
                path.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
            children.sort();
            pending.extend(children.into_iter().rev());
            Kind::Directory(Default::default())
        } else if let Ok(target) = path.read_link() {
            Kind::Symlink(target.into_os_string().into_encoded_bytes())
        } else {
            Kind::File { path: path.clone(), size: 0 }
        };
        if path != root {
            inodes.push(metadata.ino());
            let first = inodes.iter().position(|inode| *inode == metadata.ino()).unwrap();
            let name = format!("/{}", path.strip_prefix(root).unwrap().display());
            rows.push((name, describe(&kind), metadata.mode() & 0o7777, first));
        }
    }
    rows
}

fn remove(path: PathBuf) {
    _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
}

/// Draws a layer, and applies it below `root`: whiteouts first, as the OCI specification says, and
/// then the entries through GNU tar. Symlinks lead only downwards, so nothing leaves `root`.
fn draw_layer(rng: &mut Rng, root: &Path) -> Layer {
    let name = |rng: &mut Rng| ["a", "b", "c"][rng.below(3)];
    let pick = |rng: &mut Rng, wanted: &dyn Fn(&Row) -> bool| {
        let rows = rows_on_disk(root).into_iter().filter(wanted);
        let paths: Vec<_> =
            [".".to_owned()].into_iter().chain(rows.map(|row| format!(".{}", row.0))).collect();
        paths[rng.below(paths.len())].clone()
    };
    let mut whiteouts = Vec::new();
    for _ in 0..rng.below(3) {
        let (directory, name) = (pick(rng, &|row| row.1 == "/"), name(rng));
        whiteouts.push((directory, (rng.below(4) > 0).then_some(name)));
    }
    for (directory, name) in &whiteouts {
        let names = name.map_or(vec!["a", "b", "c"], |name| vec![name]);
        names.iter().for_each(|name| remove(root.join(directory).join(name)));
    }
    // A whiteout in a directory that another one removes would imply that directory.
    whiteouts.retain(|(directory, _)| root.join(directory).is_dir());
    let hide = |layer: Layer, (directory, name): (String, Option<&str>)| match name {
        Some(name) => layer.whiteout(&format!("{directory}/{name}")),
        None => layer.opaque(&directory),
    };

    let mut layer = Layer::new();
    for _ in 0..2 + rng.below(6) {
        let parent = pick(rng, &|row| root.join(&row.0[1..]).is_dir());
        let path = format!("{parent}/{}", name(rng));
        let (kind, mode, link) = (rng.below(6), 0o700 + rng.below(64) as u32, name(rng));
        let (contents, file) = (rng.below(1000).to_string(), pick(rng, &|row| row.1.contains('=')));
        let old = root.join(&path);
        let is_directory = old.symlink_metadata().is_ok_and(|metadata| metadata.is_dir());
        let is_replaced = |other: &str| {
            let real = root.join(&parent).canonicalize().unwrap().join(old.file_name().unwrap());
            root.join(other).canonicalize().unwrap().starts_with(real)
        };
        // A whiteout may come late, unless this entry depends on it.
        let (early, late) = whiteouts.into_iter().partition::<Vec<_>, _>(|(directory, _)| {
            is_replaced(directory) || kind == 0 || rng.below(4) == 0
        });
        (layer, whiteouts) = (early.into_iter().fold(layer, hide), late);
        let add = |layer: Layer| match kind {
            0..=2 => layer.directory(&path).mode(mode),
            3 => layer.symlink(&path, link),
            4 if file != "." && !is_replaced(&file) => layer.hard_link(&path, &file),
            _ => layer.file(&path, &contents).mode(mode),
        };
        fs::write(root.with_extension("tar"), add(Layer::new()).to_tar()).unwrap();
        layer = add(layer);
        // GNU tar does not replace a directory that has contents.
        if is_directory && kind > 2 {
            remove(old);
        }
        let mut tar = Command::new("tar");
        assert!(tar.args(["-xpf", "../root.tar"]).current_dir(root).status().unwrap().success());
    }
    whiteouts.into_iter().fold(layer, hide)
}

fn compare_with_tar(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let (fixture, mut rng) = (Fixture::new(), Rng(seed));
        let root = fixture.path("root");
        fs::create_dir(&root).unwrap();
        let image = image_of((0..4).map(|_| draw_layer(&mut rng, &root)));
        let tree = fixture.load_image(&image).unwrap().files().unwrap();
        let paths = walk(&tree);
        let rows = paths.iter().map(|(path, node)| {
            let first = paths.iter().position(|other| other.1 == *node).unwrap();
            (path.clone(), describe(&tree.nodes[*node].kind), tree.nodes[*node].mode, first)
        });
        assert_eq!(rows.collect::<Vec<_>>(), rows_on_disk(&root), "seed {seed}");
    }
}

#[test]
fn random_layers_merge_as_tar_extracts_them() {
    compare_with_tar(0..15);
}

#[test]
#[ignore = "slow"]
fn more_random_layers_merge_as_tar_extracts_them() {
    compare_with_tar(15..200);
}
