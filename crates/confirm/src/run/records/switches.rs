//! The thread switches of a run. A long run has millions, and only a run that shows a finding needs them as a list.

use deadheat_wire::plan::{ProcessName, Switch};
use std::ops::Deref;
use std::sync::OnceLock;

/// The thread switches of all processes of a run, one process after the other. They stay encoded, in a quarter of the memory, until they
/// are used as a slice.
#[derive(Clone, Debug, Default)]
pub struct Switches {
    /// The encoded switches, sorted by process, and within a process by time.
    chunks: Vec<(ProcessName, Box<[u8]>)>,
    count: usize,
    decoded_cache: OnceLock<Vec<Switch>>,
}

impl Switches {
    /// Appends the next switches of one process.
    pub(crate) fn append(&mut self, switches: &[Switch]) {
        let mut bytes = Vec::with_capacity(postcard::serialized_size(switches).unwrap_or_default());
        let (Some(first), Ok(())) = (switches.first(), postcard::to_extend(switches, &mut bytes)) else {
            return;
        };
        let at = self.chunks.partition_point(|(process, _)| *process <= first.process);
        self.chunks.insert(at, (first.process, bytes.into()));
        self.count += switches.len();
        self.decoded_cache = OnceLock::new();
    }

    /// The number of switches.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Decodes the switches one by one, without caching the decoded list.
    pub fn decode_switches(&self) -> impl Iterator<Item = Switch> {
        let decode = |(_, bytes): &(_, Box<[u8]>)| postcard::from_bytes::<Vec<Switch>>(bytes).unwrap_or_default();
        self.chunks.iter().flat_map(decode)
    }
}

impl Deref for Switches {
    type Target = [Switch];

    fn deref(&self) -> &[Switch] {
        self.decoded_cache.get_or_init(|| {
            let mut list = Vec::with_capacity(self.count);
            list.extend(self.decode_switches());
            list
        })
    }
}
