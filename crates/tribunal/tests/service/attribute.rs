//! The attribute refuses at compile time exactly the faults that a trial would refuse.

#[path = "../../../macros/src/faults.rs"]
mod faults;

use tribunal::world::FaultKind;

#[test]
fn the_attribute_and_the_trial_accept_the_same_faults() {
    let lists = ["", " none ", "none,crash", "partition", "crash, cut,", "Crash", "crash cut"];
    for list in FaultKind::ALL.iter().map(|kind| kind.name()).chain(lists) {
        assert_eq!(faults::check(list).is_ok(), service::kinds(list).is_ok(), "{list:?}");
    }
    let error = faults::check("crash,pase").expect_err("a misspelt fault");
    assert!(error.contains("no fault \"pase\"") && error.contains(" pause, "), "{error}");
}

#[tribunal::test(faults = "pase")]
#[should_panic = "no fault kind \"pase\""]
async fn a_test_that_should_panic_still_compiles(_: tribunal::Trial) {}
