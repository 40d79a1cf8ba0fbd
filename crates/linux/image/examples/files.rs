//! Loads an image into the user's cache, and prints its identity and its files.
//! `tests/systems/images/tools.sh` compares them across real tools, and with `find` in a real
//! container.

use image::{Cache, Error, Kind, Source};
use std::path::Path;

fn main() -> Result<(), Error> {
    let source = Source::parse(&std::env::args().nth(1).unwrap_or_default(), Path::new("."))?;
    let image = Cache::user()?.load(&source, &mut |line| eprintln!("{line}"))?;
    eprintln!("{:?}, from {:?}", image.config, image.registry_digest);
    println!("{}", image.id);
    let (tree, mut pending) = (image.files()?, vec![(".".to_owned(), 0)]);
    while let Some((path, node)) = pending.pop() {
        let node = &tree.nodes[node];
        let contents = match &node.kind {
            Kind::Directory(children) => {
                let join = |name| format!("{path}/{}", String::from_utf8_lossy(name));
                pending.extend(children.iter().map(|(name, child)| (join(name), *child)));
                "d".to_owned()
            }
            Kind::File { size, .. } => format!("f {size} {}", node.modified),
            Kind::Symlink(target) => format!("l {}", String::from_utf8_lossy(target)),
            Kind::Fifo => "p".to_owned(),
        };
        println!("{path} {:o} {}:{} {contents}", node.mode, node.owner, node.group);
    }
    Ok(())
}
