//! What earlier releases stored, printed and accepted keeps working.
//!
//! `releases/NAME` holds what `releases/record.sh` recorded with that release. Every test runs against every release.
//! When a test fails, fix the product: the fixtures never change.

mod api;
mod json;
mod options;
mod release;
mod replay;
mod store;
mod suite;
