//! What a power loss leaves of files.

use super::*;

/// A folder that goes with its test.
struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        let _gone = fs::remove_dir_all(&self.0);
    }
}

fn disk(name: &str) -> (Disk, Folder) {
    let root = std::env::temp_dir().join(format!("kernel-{name}-{}", std::process::id()));
    let _gone = fs::remove_dir_all(&root);
    fs::create_dir_all(&root).expect("there is room");
    (Disk::new(&root), Folder(root))
}

fn write(disk: &mut Disk, name: &str, at: u64, text: &str) -> Entry {
    let entry = disk.opened(Path::new(name));
    let Entry::File(file) = entry else { panic!("{name} is a folder") };
    disk.written(file, Write::At(at, text.into()));
    entry
}

fn lose(disk: &mut Disk) -> usize {
    disk.lose(Loss::Everything, &mut Dice::new(0))
}

fn read(disk: &Disk, name: &str) -> Option<String> {
    fs::read_to_string(disk.root.join(name)).ok()
}

#[test]
fn what_was_synced_is_there() {
    let (mut disk, _folder) = disk("synced");
    let log = write(&mut disk, "log", 0, "one ");
    disk.sync(log, || unreachable!("every write was seen"));
    write(&mut disk, "log", 4, "two");
    write(&mut disk, "other", 0, "three");
    assert_eq!(lose(&mut disk), 3);
    assert_eq!(read(&disk, "log").as_deref(), Some("one "));
    assert_eq!(read(&disk, "other"), None);
}

#[test]
fn a_new_name_is_sure_with_its_folder() {
    let (mut disk, _folder) = disk("renamed");
    let old = write(&mut disk, "state", 0, "old");
    disk.sync(old, || unreachable!("every write was seen"));
    for synced in [false, true] {
        let new = write(&mut disk, "new", 0, "new");
        disk.sync(new, || unreachable!("every write was seen"));
        disk.moved("new".into(), "state".into());
        if synced {
            disk.sync_folder(Path::new(""));
        }
        lose(&mut disk);
        let expected = if synced { "new" } else { "old" };
        assert_eq!(read(&disk, "state").as_deref(), Some(expected));
    }
}

#[test]
fn what_a_failed_sync_should_have_kept_is_gone() {
    let (mut disk, _folder) = disk("failed");
    let log = write(&mut disk, "log", 0, "one");
    disk.sync_failed(log);
    disk.sync(log, || unreachable!("every write was seen"));
    lose(&mut disk);
    assert_eq!(read(&disk, "log").as_deref(), Some(""));
}

/// As a log of small lines does, which a system writes in whole pages.
#[test]
fn what_a_failed_sync_has_forgotten_comes_with_its_page() {
    let (mut disk, _folder) = disk("page");
    let log = write(&mut disk, "log", 0, "one ");
    disk.sync_failed(log);
    write(&mut disk, "log", 4, "two");
    disk.sync(log, || unreachable!("every write was seen"));
    lose(&mut disk);
    assert_eq!(read(&disk, "log").as_deref(), Some("one two"));
}

#[test]
fn a_write_to_the_next_page_does_not_revive_a_failed_sync() {
    let (mut disk, _folder) = disk("boundary");
    let log = write(&mut disk, "log", 0, &"a".repeat(PAGE as usize));
    disk.sync_failed(log);
    write(&mut disk, "log", PAGE, "b");
    disk.sync(log, || unreachable!("every write was seen"));
    lose(&mut disk);
    assert_eq!(read(&disk, "log"), Some("\0".repeat(PAGE as usize) + "b"));
}

#[test]
fn a_torn_write_is_there_in_part() {
    let (mut disk, _folder) = disk("torn");
    let log = write(&mut disk, "log", 0, "start ");
    disk.sync(log, || unreachable!("every write was seen"));
    let mut seen = BTreeSet::new();
    for draw in 0..50 {
        write(&mut disk, "log", 6, "end");
        disk.lose(Loss::Part, &mut Dice::new(draw));
        let text = read(&disk, "log").expect("it was synced");
        assert!("start end".starts_with(&text), "{text}");
        seen.insert(text);
        let Entry::File(file) = log else { panic!("log is a folder") };
        disk.written(file, Write::Length(6));
        disk.sync(log, || unreachable!("every write was seen"));
    }
    assert!(seen.contains("start e") && seen.contains("start end"), "{seen:?}");
}

#[test]
fn a_write_that_is_lost_leaves_no_gap() {
    let (mut disk, _folder) = disk("gap");
    let log = write(&mut disk, "log", 0, "start");
    disk.sync(log, || unreachable!("every write was seen"));
    let mut lengths = BTreeSet::new();
    for draw in 0..50 {
        write(&mut disk, "log", 100, "end");
        disk.lose(Loss::Part, &mut Dice::new(draw));
        lengths.insert(read(&disk, "log").expect("it was synced").len());
        let Entry::File(file) = log else { panic!("log is a folder") };
        disk.written(file, Write::Length(5));
        disk.sync(log, || unreachable!("every write was seen"));
    }
    assert_eq!(lengths, [5, 101, 102, 103].into());
}

/// Draws what a power loss leaves of two pages of `a`, and of what was done to them and after.
fn left(name: &str, write_more: impl Fn(&mut Disk, usize)) -> BTreeSet<String> {
    let (mut disk, _folder) = disk(name);
    let Entry::File(file) = disk.opened(Path::new("file")) else { panic!("it is a folder") };
    let mut seen = BTreeSet::new();
    for draw in 0..200 {
        disk.written(file, Write::Length(0));
        disk.written(file, Write::At(0, vec![b'a'; 2 * PAGE as usize]));
        disk.sync(Entry::File(file), || unreachable!("every write was seen"));
        write_more(&mut disk, file);
        disk.lose(Loss::Part, &mut Dice::new(draw));
        let text = read(&disk, "file").expect("it was synced");
        seen.insert(text.chars().step_by(PAGE as usize).collect());
    }
    seen
}

/// Databases write a page and what leads to it, and sync both at once.
#[test]
fn any_page_that_was_written_over_may_be_there() {
    let seen = left("pages", |disk, file| {
        disk.written(file, Write::At(0, vec![b'b'; 2 * PAGE as usize]));
        disk.written(file, Write::At(PAGE, b"c".into()));
    });
    assert_eq!(seen, ["aa", "ab", "ac", "ba", "bb", "bc"].map(String::from).into());
}

#[test]
fn a_page_may_be_there_and_the_new_length_not() {
    let seen = left("length", |disk, file| {
        disk.written(file, Write::Length(3 * PAGE));
        disk.written(file, Write::At(2 * PAGE, b"b".into()));
        disk.written(file, Write::At(0, b"b".into()));
    });
    assert_eq!(seen, ["aa", "ba", "aa\0", "ba\0", "aab", "bab"].map(String::from).into());
}

#[test]
fn a_file_grows_in_order() {
    let seen = left("order", |disk, file| {
        disk.written(file, Write::At(2 * PAGE, vec![b'b'; PAGE as usize]));
        disk.written(file, Write::At(3 * PAGE, vec![b'c'; PAGE as usize]));
    });
    assert_eq!(seen, ["aa", "aab", "aabc"].map(String::from).into());
}
