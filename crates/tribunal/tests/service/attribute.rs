//! Tests that `#[tribunal::test]` refuses at compile time exactly the fault kinds that a trial
//! would refuse at run time.

use world::parts::{KIND_TABLE, NO_SERVICE_KIND, fault_words, is_service_kind};

#[test]
fn the_attribute_and_the_trial_accept_the_same_faults() {
    for name in KIND_TABLE.iter().flat_map(|row| row.names).chain(&["Crash", "cras", "crash cut"]) {
        assert_eq!(is_service_kind(name), service::kinds(name).is_ok(), "{name:?}");
    }
    let choices = fault_words(service::ALL_KINDS, ", ");
    assert!(NO_SERVICE_KIND.ends_with(&choices), "{NO_SERVICE_KIND}");
}
