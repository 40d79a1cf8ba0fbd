//! Every call that takes a path, on every kind of path.

use super::compare_transcripts;
use super::operations::{At, Operation, Runner};
use libc::*;

const PATHS: [&str; 24] = [
    "",
    ".",
    "new",
    "new/",
    "new/name",
    "file",
    "file/",
    "file/.",
    "file/name",
    "dir",
    "dir/",
    "dir/.",
    "dir/..",
    "dir/sub",
    "dir/twin",
    "empty",
    "to-file",
    "to-file/",
    "to-dir",
    "to-dir/",
    "to-dir//new",
    "dangling",
    "dangling/",
    "loop",
];

fn paths() -> impl Iterator<Item = At> + Clone {
    let long = ["n".repeat(255), "n".repeat(256)];
    PATHS.map(String::from).into_iter().chain(long).map(|path| At(None, path))
}

/// Runs each operation on the same tree, and compares its result and its effect.
#[track_caller]
fn compare_each(operations: Vec<Operation>) {
    compare_transcripts(move |root| {
        let mut transcript = Vec::new();
        let populated = || {
            let runner = Runner::new(root.join("tree"));
            runner.populate();
            runner
        };
        let mut runner = populated();
        for operation in &operations {
            let line = runner.run(operation);
            // A failed operation must change nothing. The listing after the next success checks
            // that.
            let succeeded = !line.contains("= Err(");
            transcript.extend(["#".to_owned(), line]);
            if succeeded {
                runner.finish(&mut transcript);
                runner = populated();
            }
        }
        runner.finish(&mut transcript);
        transcript
    });
}

#[isolated::test]
fn opening() {
    let flags = [
        O_RDONLY,
        O_RDWR | O_APPEND | O_SYNC,
        O_ACCMODE,
        O_RDONLY | O_TRUNC,
        O_RDONLY | O_CREAT,
        O_WRONLY | O_CREAT | O_TRUNC,
        O_WRONLY | O_CREAT | O_EXCL,
        O_WRONLY | O_CREAT | O_NOFOLLOW,
        O_RDONLY | O_EXCL,
        O_NOFOLLOW,
        O_DIRECTORY | O_NONBLOCK,
        O_DIRECTORY | O_NOFOLLOW,
        O_DIRECTORY | O_RDWR,
        O_PATH | O_CREAT | O_RDWR,
        O_PATH | O_NOFOLLOW,
        O_PATH | O_DIRECTORY,
        O_TMPFILE,
    ];
    let open = |at: At| flags.map(|flags| Operation::Open { slot: 0, at: at.clone(), flags });
    compare_each(paths().flat_map(open).collect());
}

#[isolated::test]
fn creating_and_removing() {
    let operations = |at: At| {
        [
            Operation::MakeDirectory(at.clone()),
            Operation::MakeFile(at.clone()),
            Operation::Symlink { target: "file".into(), at: at.clone() },
            Operation::Symlink { target: at.1.clone(), at: At(None, "link".into()) },
            Operation::Unlink(at.clone(), 0),
            Operation::Unlink(at.clone(), AT_REMOVEDIR),
            Operation::Unlink(at, AT_SYMLINK_FOLLOW),
        ]
    };
    compare_each(paths().flat_map(operations).collect());
}

#[isolated::test]
fn inspecting_and_changing() {
    let operations = |at: At| {
        [
            Operation::StatusAt(at.clone(), 0),
            Operation::StatusAt(at.clone(), AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH),
            Operation::ReadLink(at.clone()),
            Operation::Access(at.clone(), R_OK | W_OK),
            Operation::Access(at.clone(), X_OK),
            Operation::Chmod(at.clone(), 0o700),
            Operation::Truncate(at.1.clone(), 2),
            Operation::List(at.1.clone()),
            Operation::Canonicalize(at.1),
        ]
    };
    compare_each(paths().flat_map(operations).collect());
}

fn pairs() -> impl Iterator<Item = (At, At)> {
    paths().flat_map(|from| paths().map(move |to| (from.clone(), to)))
}

#[isolated::test]
fn renaming() {
    for flags in [0, RENAME_NOREPLACE, RENAME_EXCHANGE, RENAME_NOREPLACE | RENAME_EXCHANGE] {
        compare_each(pairs().map(|(from, to)| Operation::Rename { from, to, flags }).collect());
    }
}

#[isolated::test]
fn linking() {
    for flags in [0, AT_SYMLINK_FOLLOW, AT_SYMLINK_NOFOLLOW] {
        compare_each(pairs().map(|(from, to)| Operation::Link { from, to, flags }).collect());
    }
}
