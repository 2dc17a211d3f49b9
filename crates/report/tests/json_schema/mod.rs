//! Validates JSON with Debian's `python3-jsonschema`. A validator in Rust would add minutes to the build of the tests.

use serde_json::Value;
use std::process::{Command, Stdio};

const VALIDATE: &str = "import json, jsonschema, rfc3987, sys
schema, document = json.load(sys.stdin)
validator = jsonschema.validators.validator_for(schema)
validator.check_schema(schema)
for error in validator(schema, format_checker=jsonschema.FormatChecker()).iter_errors(document):
    print(list(error.absolute_path), error.message)
";

/// One line for each place where the document breaks the schema.
pub fn errors(schema: &Value, document: &Value) -> String {
    let mut python = Command::new("/usr/bin/python3");
    python
        .args(["-c", VALIDATE])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = python.spawn().unwrap();
    let input = std::io::BufWriter::new(child.stdin.take().unwrap());
    serde_json::to_writer(input, &(schema, document)).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "run `cargo xtask deps --tests`");
    String::from_utf8(output.stdout).unwrap()
}
