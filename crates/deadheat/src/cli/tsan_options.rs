//! `DEADHEAT_OPTIONS`: defaults in the form and by the names of `TSAN_OPTIONS`, so that one can be given as the other.
//! Names that mean nothing here are passed over.

use deadheat_campaign::report::suppression::TsanOptions;
use deadheat_campaign::report::text_file;
use std::path::Path;
use std::sync::LazyLock;

const VARIABLE: &str = "DEADHEAT_OPTIONS";

static OPTIONS: LazyLock<Result<TsanOptions, String>> = LazyLock::new(|| {
    let bytes = std::env::var_os(VARIABLE).unwrap_or_default().into_encoded_bytes();
    let text = text_file::decode(bytes).map_err(|problem| problem.to_string())?;
    let mut options = TsanOptions::default();
    options.read(&text, Path::new("")).map(|()| options)
});

/// The last value of an option.
pub fn value(name: &str) -> Option<String> {
    OPTIONS.as_ref().ok()?.value(name).map(str::to_owned)
}

/// Reports options that cannot be read or used.
pub fn check() -> Result<(), String> {
    let options = OPTIONS.as_ref().map_err(|error| format!("{VARIABLE}: {error}"))?;
    match options.value("exitcode") {
        Some(code) if code.parse::<u8>().is_err() => Err(format!(
            "{VARIABLE}: exitcode={code} is not an exit status; write a number from 0 to 255"
        )),
        _ => Ok(()),
    }
}
