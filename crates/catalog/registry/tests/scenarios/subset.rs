//! Selecting the scenarios of an on-demand build.

use registry_base::subset::is_listed;

#[test]
fn only_whole_names_match() {
    let listed = |name: &str, list: &str| is_listed(name.as_bytes(), list.as_bytes());
    for list in ["bank", "bank,queue", "queue,bank", "a,bank,b"] {
        assert!(listed("bank", list), "{list}");
    }
    for list in ["", "ban", "banks", "queue", "xbank,bankx", "bank_wound_wait"] {
        assert!(!listed("bank", list), "{list}");
    }
}
