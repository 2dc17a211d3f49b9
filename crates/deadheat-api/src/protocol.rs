//! The protocol between a generated test and deadheat, and the code that both use. This is not a stable interface for users.
//!
//! The test sends its [`description`] as text. deadheat answers with a request that has [`scenario`]s, and the test sends a note for each
//! call and return, from which [`history`] is built. [`check`] compares histories. `deadheat_api.hpp` speaks the same protocol.

pub mod check;
pub mod description;
pub mod generate;
pub mod guards;
pub mod history;
pub mod orders;
pub mod scenario;
pub mod table;

/// The first line of deadheat's request that a test executes one scenario concurrently. The second line is the scenario: the calls of each
/// thread.
pub const RUN: &str = "run";
/// The first line of deadheat's request that a test runs the calls of each scenario on the following lines in every serial order, and then
/// in the first order again.
pub const SERIAL: &str = "serial";
/// The first line of deadheat's request that a test runs the calls of each scenario serially, in only the first and the last order.
pub const PROBE: &str = "probe";
/// The first word of deadheat's request for one serial run. The [order](orders) of the calls follows, and then any of the options
/// `PATIENT`, `ALIVE`, `TWICE` and `HASTY`, in that order.
pub const ORDER: &str = "order";
/// An option of a request for a serial run: a call counts as blocked only after a much longer time than usual.
pub const PATIENT: &str = "patient";
/// An option of a request for a serial run: each thread stays alive until all have made their calls, and other threads have taken the
/// lowest thread numbers.
pub const ALIVE: &str = "alive";
/// An option of a request for a serial run: the run is made twice, by the same main thread.
pub const TWICE: &str = "twice";
/// An option of a request for a serial run, followed by call numbers: the next call begins without waiting for such a call to reach a
/// timeout of its own.
pub const HASTY: &str = "hasty";
