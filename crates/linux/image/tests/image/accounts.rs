//! Users and groups, by the rules of Docker's `--user`.

use crate::common::Layer;
use crate::{Fixture, assert_fails, image_of};
use image::Account;

fn account(user: u32, group: u32, groups: &[u32], home: &str) -> Account {
    Account { user, group, groups: groups.to_vec(), home: home.to_owned() }
}

#[test]
fn users_come_from_the_images_files() {
    let passwd =
        "# users\nroot:x:0:0::/root:/bin/sh\nbroken\n\napp:x:1000:100::/home/app:/bin/sh\n";
    let group = "root:x:0:\nwheel:x:10:root\nstaff:x:50:other,app\nusers:x:100:\n";
    let layer = Layer::new().file("real", passwd).symlink("etc/passwd", "/real");
    let fixture = Fixture::new();
    let image = fixture.load_image(&image_of([layer.file("etc/group", group)])).unwrap();
    let find = |user| image.account(&image.files().unwrap(), user);
    assert_eq!(find(""), Ok(account(0, 0, &[0, 10], "/root")));
    assert_eq!(find("app"), Ok(account(1000, 100, &[50, 100], "/home/app")));
    assert_eq!(find("1000"), find("app"));
    assert_eq!(find("app:wheel"), Ok(account(1000, 10, &[10], "/home/app")));
    assert_eq!(find("7"), Ok(account(7, 0, &[0], "/")));
    assert_eq!(find("7:8"), Ok(account(7, 8, &[8], "/")));
    assert_eq!(find(":staff"), Ok(account(0, 50, &[50], "/root")));
    assert_eq!(image.groups(&image.files().unwrap()).unwrap()["staff"], 50);
    assert_fails(find("nobody"), "/etc/passwd has no entry for `nobody`");
    assert_fails(find("4294967295"), "/etc/passwd has no entry");
    assert_fails(find("app:none"), "/etc/group has no entry for `none`");
}

#[test]
fn numbers_need_no_files() {
    let fixture = Fixture::new();
    let image = fixture.load_image(&image_of([])).unwrap();
    let find = |user| image.account(&image.files().unwrap(), user);
    assert_eq!(find(""), Ok(account(0, 0, &[0], "/")));
    assert_eq!(find("65532:65532"), Ok(account(65532, 65532, &[65532], "/")));
    assert_fails(find("root"), "no entry for `root`");
}
