//! Compiles the library that is preloaded into test commands and private builds.

use std::error::Error;
use std::path::PathBuf;

const SOURCE: &str = "src/suite/recording/preload.c";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed={SOURCE}");
    let library = PathBuf::from(std::env::var("OUT_DIR")?).join("preload.so");
    let mut compiler = cc::Build::new()
        .opt_level(1)
        .debug(false)
        .try_get_compiler()?
        .to_command();
    compiler.args(["-shared", "-s", SOURCE, "-ldl", "-o"]).arg(library);
    match compiler.status()? {
        status if status.success() => Ok(()),
        status => Err(format!("{compiler:?} failed: {status}").into()),
    }
}
