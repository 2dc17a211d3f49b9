//! The commands of `docs/tutorial.md` do what it says.

use crate::programs::{Place, guide};

#[test]
fn the_tutorial_leads_to_a_verified_fix() {
    let place = Place::new("tutorial");
    place.write("bank.c", include_str!("../../../examples/bank.c"));
    let script = guide::script(include_str!("../../../docs/tutorial.md"));
    // A native run of the faulty bank may fail.
    let script = script.replace("\n./bank\n", "\n./bank || true\n");
    let printed = guide::run(&place, &script);
    for expected in ["bug: data race on global `entries`", "exit status 1", "no bug found"] {
        assert!(printed.contains(expected), "{expected}: {printed}");
    }
}
