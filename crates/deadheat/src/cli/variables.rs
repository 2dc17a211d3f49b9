//! Tells the user which environment variables have their values saved in the store of findings, and which variables of a recorded run are
//! no longer set.

use deadheat_campaign::Store;
use deadheat_campaign::input::Input;
use deadheat_campaign::report::reading::printable;
use std::path::Path;

/// Prints the names of the environment variables whose values the store keeps, and which anybody who gets the store can therefore read.
pub fn list_kept(store: &Path) {
    let names = Store::read(store).and_then(|store| store.stored_env_variable_names());
    let names = Vec::from_iter(names.unwrap_or_default());
    if !names.is_empty() {
        anstream::eprintln!(
            "deadheat: the results are saved in {}, which keeps the values of these environment variables: {}",
            printable(&store.display().to_string()),
            printable(&names.join(", "))
        );
    }
}

/// Warns about the environment variables that the recorded runs had, but that neither the store nor this process has a value for.
pub fn warn_of_missing(input: &Input) {
    let names = input.missing_variables();
    if !names.is_empty() {
        anstream::eprintln!(
            "deadheat: note: these environment variables were set during the hunt, but are neither in the store nor set now: \
             {}. If the program needs one of them, set it and try again",
            printable(&names.join(", "))
        );
    }
}
