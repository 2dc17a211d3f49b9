//! With `-ffile-prefix-map`, a build does not depend on where the checkout is.

use crate::programs::{Place, text};
use std::fs;

/// Builds in the ways that build systems do, and returns each output.
fn outputs(name: &str) -> Vec<(&'static str, Vec<u8>)> {
    let place = Place::new(name);
    fs::create_dir(place.join("build")).unwrap();
    place.write(
        "main.c",
        "#include <stdio.h>\nint total;\nint main(void) { total++; puts(__FILE__); }\n",
    );
    let root = place.join("").canonicalize().unwrap().display().to_string();
    let commands = [
        ("main.o", "-ffile-prefix-map=%=. -I% -c %/main.c"),
        ("compiled-and-linked", "-ffile-prefix-map=%=/src -I% -L%/build %/main.c"),
        ("linked-without-the-option", "%/build/main.o"),
    ];
    let build = |(output, options): (&'static str, &str)| {
        let mut compiler = place.tool(&["cc", "-g", "-O1", "-o"]);
        compiler.arg(format!("{root}/build/{output}"));
        compiler.args(options.split(' ').map(|word| word.replace('%', &root)));
        let result = compiler.current_dir(place.join("build")).output().unwrap();
        assert!(result.status.success(), "{}", text(&result));
        (output, fs::read(place.join("build").join(output)).unwrap())
    };
    commands.map(build).into()
}

#[test]
fn two_checkouts_give_the_same_bytes() {
    for (one, other) in outputs("checkout").iter().zip(outputs("checkout-elsewhere")) {
        assert!(one.1 == other.1, "{} differs", one.0);
    }
}
