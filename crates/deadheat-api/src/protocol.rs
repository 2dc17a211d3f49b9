//! What a generated test and deadheat have in common. It is no stable interface for users.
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

/// The first line of a request for one concurrent execution. The scenario is the second.
pub const RUN: &str = "run";
/// The first line of a request for every serial order of the scenarios on the further lines, and then the first order again.
pub const SERIAL: &str = "serial";
/// The same for only the first and the last order.
pub const PROBE: &str = "probe";
/// The first word of a request for one serial run. The parts of its [order](orders) follow, and then any of the next four words, in their order.
pub const ORDER: &str = "order";
/// A call counts as blocked only after a much longer time.
pub const PATIENT: &str = "patient";
/// Each thread stays alive until all have made their calls, and other threads have taken the lowest thread numbers.
pub const ALIVE: &str = "alive";
/// The run is made twice, by the same main thread.
pub const TWICE: &str = "twice";
/// The numbers of the calls follow that do not get the time to reach a timeout of their own before the next call begins.
pub const HASTY: &str = "hasty";
