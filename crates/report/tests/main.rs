//! The integration tests of symbolisation and the output formats.

mod formats;
mod json_schema;
mod junit;
mod sample;
mod symbols;
