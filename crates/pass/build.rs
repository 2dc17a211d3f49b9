//! Compiles the C++ side of the plugin against the headers of the LLVM that will load it.

use std::process::Command;

fn main() {
    println!("cargo:rerun-if-changed=cpp");
    // Other builds only check the Rust code: the tests load the installed plugin.
    if !std::env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        return;
    }
    println!("cargo:rerun-if-env-changed=LLVM_CONFIG");
    let config = std::env::var("LLVM_CONFIG").unwrap_or_else(|_| "llvm-config-22".into());
    let include = match Command::new(&config).arg("--includedir").output() {
        Ok(out) if out.status.success() => String::from_utf8_lossy(&out.stdout).trim().to_string(),
        _ => {
            println!("cargo:error={config} not found: install llvm-22-dev or set LLVM_CONFIG");
            return;
        }
    };
    cc::Build::new()
        .cpp(true)
        .std("c++17")
        .opt_level(1)
        .debug(false)
        .flag("-fno-rtti")
        .flag("-fno-exceptions")
        .flag("-fvisibility=hidden")
        .flag("-isystem")
        .flag(&include)
        .file("cpp/all.cc")
        // The static library is for other versions of LLVM, so it must not contain this.
        .link_lib_modifier("-bundle")
        .compile("deadheat_pass_shim");
}
