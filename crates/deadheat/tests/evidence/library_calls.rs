//! "Exhaustive" covers the orders of calls that share the state of the C library, and is withheld after a call that is on no list.

use super::report;
use crate::programs::Place;
use serde_json::Value;

/// Hunts a C++ program in which two threads run `body`, with `id` 1 and 2.
fn hunt(name: &str, body: &str, flags: &[&str]) -> (i32, Value) {
    let place = Place::new(name);
    let headers = [
        "cassert",
        "ctime",
        "cstdlib",
        "cstring",
        "dlfcn.h",
        "filesystem",
        "fstream",
        "thread",
        "unistd.h",
    ];
    let headers = String::from_iter(headers.map(|header| format!("#include <{header}>\n")));
    let main = "int main() { std::thread a(work, 1), b(work, 2); a.join(); b.join(); }";
    let source = format!("{headers}void work(int id) {{ {body} }}\n{main}\n");
    place.build_with("c++", "t.cpp", &source, &[&["-std=c++17"], flags].concat());
    report(&place, &["hunt", "--require-exhaustive", "--budget=1h", "--", "./t"])
}

fn assert_fails(name: &str, body: &str, flags: &[&str]) {
    let (status, hunt) = hunt(name, body, flags);
    assert_eq!(status, 1, "{hunt:#}");
}

#[test]
fn threads_share_the_seed_of_random() {
    let body = "srandom(id); long first = random(); srandom(id); assert(first == random());";
    assert_fails("random", body, &[]);
    assert_fails("random-now", body, &["-fno-plt", "-Wl,-z,now"]);
}

#[test]
fn threads_share_the_environment() {
    let body = r#"const char *own = id == 1 ? "1" : "2"; setenv("OWNER", own, 1); assert(*getenv("OWNER") == *own);"#;
    assert_fails("environment", body, &[]);
}

#[test]
fn the_calls_that_another_library_makes_are_seen() {
    let body = r#"auto own = id == 1 ? "/usr" : "/etc"; std::filesystem::current_path(own);
        assert(std::filesystem::current_path() == own);"#;
    assert_fails("directory", body, &[]);
}

#[test]
fn each_order_of_two_writes_to_a_stream_is_one_execution() {
    let (status, hunt) = hunt("stream", r#"printf("%d\n", id);"#, &[]);
    assert_eq!(
        (status, &hunt["stats"]["executions"]["count"]),
        (0, &2.into()),
        "{hunt:#}"
    );
}

#[test]
fn a_call_that_is_on_no_list_withholds_the_word_and_is_named() {
    let (status, hunt) = hunt("unlisted", "l64a(id);", &[]);
    let shortfall = hunt["stats"]["executions"]["shortfall"].as_str();
    assert_eq!((status, shortfall), (3, Some("unmodelled")), "{hunt:#}");
    assert!(hunt["notices"].to_string().contains("`l64a`"), "{hunt:#}");
}

#[test]
fn a_function_that_dlsym_has_returned_withholds_the_word() {
    // The look-up is made before any thread exists.
    let body =
        r#"extern void *found; ((long (*)())found)(); } void *found = dlsym(RTLD_DEFAULT, "mrand48"); void unused() {"#;
    let (status, hunt) = hunt("looked-up", body, &[]);
    assert!(
        status == 3 && hunt["notices"].to_string().contains("`mrand48`"),
        "{hunt:#}"
    );
}
