//! What the calls of one execution returned, and when.

/// The result text of a call that was not made, because the object to call it on does not exist or the call is omitted.
pub const SKIPPED: &str = "(not made)";
/// The result of a poll whose future is not ready.
pub const PENDING: &str = "Pending";

/// The kind of an event that a generated test reports to deadheat while it runs. Each event also has a number and a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Note {
    /// An execution of a scenario begins. The event's number is the scenario's index in deadheat's request.
    Begin,
    /// A call begins. The event's number is the call's index in the scenario.
    Call,
    /// A call returns. The event's text is its result.
    Return,
    /// A call panics. The event's text is the panic message.
    Panic,
    /// The sequential reference model has made the call. The event's text is the model's result.
    Expected,
    /// The structure under test has been dropped. The event's number counts the payloads that are still alive.
    End,
    /// A call stays blocked, but the same call returns if it is started again on a new thread. The event's text is that result.
    Restarted,
}

impl Note {
    /// Converts a discriminant back to the kind of event. `None` if it is unknown.
    pub fn from_u8(number: u8) -> Option<Note> {
        [
            Note::Begin,
            Note::Call,
            Note::Return,
            Note::Panic,
            Note::Expected,
            Note::End,
            Note::Restarted,
        ]
        .get(usize::from(number))
        .copied()
    }
}

/// The outcome of one call in an execution: not reached, still blocked, returned, or panicked.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome {
    /// The execution ended before the call began.
    #[default]
    NotCalled,
    /// The call began but did not return.
    Pending,
    /// The call returned a result with this `Debug` text.
    Returned(String),
    /// The call panicked with this message.
    Panicked(String),
}

/// The record of one call in an execution's history: its outcome, and when it began and returned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// Whether the call was made, and what it returned.
    pub outcome: Outcome,
    /// The logical time at which the call began, by any increasing clock.
    pub called: Option<u64>,
    /// The logical time at which the call returned, if it did.
    pub returned: Option<u64>,
}

impl Entry {
    /// Whether this call and `other` were both in progress at some time.
    pub fn overlaps(&self, other: &Entry) -> bool {
        let begins_before_end = |a: &Entry, b: &Entry| a.called.is_some_and(|a| b.returned.map_or(true, |b| a < b));
        begins_before_end(self, other) && begins_before_end(other, self)
    }
}

/// The recorded outcome and timing of every call in one execution of a scenario (the calls that each thread of a test makes).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The outcome and timing of each call, in the order in which the scenario numbers its calls.
    pub entries: Vec<Entry>,
    /// The number of `Payload` values that were never dropped. `None` if the execution did not reach its end.
    pub leaked: Option<u64>,
    /// The number of a call that stayed blocked although the same call returned when started again, and that result. Only serial runs try
    /// this.
    pub restarted: Option<(usize, String)>,
}

impl History {
    /// The history of an execution that has made none of its calls.
    pub fn new(calls: usize) -> History {
        History {
            entries: vec![Entry::default(); calls],
            ..History::default()
        }
    }

    /// Updates the history with an event (a call, a return, a panic or the end) that the test reported at this logical time.
    pub fn add(&mut self, note: Note, number: u64, text: &str, time: u64) {
        match (note, self.entries.get_mut(number as usize)) {
            (Note::End, _) => self.leaked = Some(number),
            (Note::Restarted, Some(_)) => self.restarted = Some((number as usize, text.into())),
            (Note::Begin, _) | (_, None) => {}
            (Note::Call, Some(entry)) => (entry.outcome, entry.called) = (Outcome::Pending, Some(time)),
            (Note::Return, Some(entry)) => {
                (entry.outcome, entry.returned) = (Outcome::Returned(text.into()), Some(time))
            }
            (Note::Panic, Some(entry)) => entry.outcome = Outcome::Panicked(text.into()),
            (Note::Expected, Some(entry)) => entry.outcome = Outcome::Returned(text.into()),
        }
    }

    /// Whether another call was in progress at the same time as the call with this number.
    pub fn overlaps(&self, call: usize) -> bool {
        let mut others = self.entries.iter().enumerate().filter(|(other, _)| *other != call);
        others.any(|(_, other)| other.overlaps(&self.entries[call]))
    }

    /// Whether some call of the execution began but did not return.
    pub fn has_pending(&self) -> bool {
        self.entries.iter().any(|entry| entry.outcome == Outcome::Pending)
    }

    /// Whether some call that returned in this history has blocked in the serial run `serial`.
    pub fn returns_from_a_call_that_blocks_in(&self, serial: &History) -> bool {
        let has_blocked = |call: usize| serial.entries[call].outcome == Outcome::Pending || serial.overlaps(call);
        (0..self.entries.len().min(serial.entries.len()))
            .any(|call| self.entries[call].returned.is_some() && has_blocked(call))
    }

    /// The number and the message of the first call that panicked.
    pub fn panic(&self) -> Option<(usize, &str)> {
        self.entries
            .iter()
            .enumerate()
            .find_map(|(call, entry)| match &entry.outcome {
                Outcome::Panicked(message) => Some((call, &**message)),
                _ => None,
            })
    }
}
