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

/// The most connections in `TIME_WAIT` that a run may find. The kernel has about 28,000 ports to choose from.
const MAX_WAITING: u64 = 1000;

/// Whether the program with these records may use a network.
pub(crate) fn is_wanted(program: &Path, records: &Records) -> bool {
    may_start_processes(program, records) || imports_any(program, records, &DOORS)
}

/// Whether it may start other processes.
fn may_start_processes(program: &Path, records: &Records) -> bool {
    let others = records.ended.as_ref().is_none_or(|ended| ended.others);
    records.processes.len() != 1 || others || imports_any(program, records, &STARTS)
}

/// What the runs so far have left in a private network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remains {
    Nothing,
    /// A few connections in `TIME_WAIT`.
    Ports,
    /// Sockets that are still closing, or so many connections that ports become scarce.
    More,
}

/// What is left in the private network of this process. Only TCP leaves state that outlives the processes of a run.
pub(crate) fn remains(pid: u32) -> Remains {
    let read = |name: &str| std::fs::read_to_string(format!("/proc/{pid}/net/{name}")).unwrap_or_default();
    let count = |text: &str, protocol: &str, name: &str| -> Option<u64> {
        let line = text.lines().find_map(|line| line.strip_prefix(protocol))?;
        line.split_whitespace().skip_while(|word| *word != name).nth(1)?.parse().ok()
    };
    let (sockets, of_ipv6) = (read("sockstat"), count(&read("sockstat6"), "TCP6:", "inuse"));
    match (count(&sockets, "TCP:", "inuse"), of_ipv6.unwrap_or(0), count(&sockets, "TCP:", "tw")) {
        (Some(0), 0, Some(0)) => Remains::Nothing,
        (Some(0), 0, Some(..MAX_WAITING)) => Remains::Ports,
        _ => Remains::More,
    }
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
