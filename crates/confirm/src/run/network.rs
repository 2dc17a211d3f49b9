//! Whether a program can have anything to do with a network.
//!
//! A network of its own for every run keeps runs that listen on one port apart, but making one and throwing it away is work
//! for the kernel: where several short runs go on at once, up to a third of their time. A program gets none that in an ordinary run started no other
//! process and whose files call nothing that opens a socket or starts a process unseen. (One that asks the kernel for a
//! socket by hand shares the network with the other runs.)

use crate::run::program::imports;
use crate::run::records::Records;
use std::path::Path;

/// Functions of the C library that start another program unseen.
const STARTS: [&str; 3] = ["system", "popen", "clone"];
/// Those that open a socket.
const DOORS: [&str; 11] = [
    "socket",
    "getaddrinfo",
    "getaddrinfo_a",
    "gethostbyname",
    "gethostbyname_r",
    "gethostbyname2",
    "gethostbyaddr",
    "gethostbyaddr_r",
    "getnameinfo",
    "res_query",
    "res_search",
];

/// Whether the program with these records may use a network.
pub(crate) fn is_wanted(program: &Path, records: &Records) -> bool {
    may_start_processes(program, records) || imports_any(program, records, &DOORS)
}

/// Whether it may start other processes.
fn may_start_processes(program: &Path, records: &Records) -> bool {
    let others = records.ended.as_ref().is_none_or(|ended| ended.others);
    records.processes.len() != 1 || others || imports_any(program, records, &STARTS)
}

/// Whether a packet has passed in the private network of this process. Only packets leave state, such as a connection in
/// `TIME_WAIT`, that outlives the processes of a run.
pub(crate) fn was_used(pid: u32) -> bool {
    let devices = std::fs::read_to_string(format!("/proc/{pid}/net/dev")).unwrap_or_default();
    let loopback = devices.lines().find_map(|line| line.trim_start().strip_prefix("lo:"));
    loopback.is_none_or(|counts| counts.split_whitespace().any(|count| count != "0"))
}

/// Whether the program or one of its libraries calls one of these functions. A file that cannot be read may.
fn imports_any(program: &Path, records: &Records, functions: &[&str]) -> bool {
    let loaded = records.modules.iter().map(|m| &m.path);
    let loaded = loaded.chain(records.libraries(0).map(|(path, _)| path));
    let own = |path: &&Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        !deadheat_model::Known::BaseLibrary.starts(&name)
    };
    let mut files = std::iter::once(program).chain(loaded.map(Path::new)).filter(own);
    files.any(|file| imports(file).is_none_or(|names| names.iter().any(|name| functions.contains(&name.as_str()))))
}
