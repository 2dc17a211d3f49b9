//! Names of objects and of what a thread waits for. JSON has them as text, which is parsed here, once, when it is read.

use crate::as_text::json_as_text;
use std::fmt;

/// The name by which a report refers to a lock, an atomic or other memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Name {
    /// A variable of the source.
    Variable(String),
    /// Memory without a name: its address, and its heap block if that is known.
    Address(u64, Option<Block>),
    /// The number that stands for an address within one finding.
    Alias(usize),
    /// A thread, an expression of the static analysis, or anything else.
    Text(String),
}

/// The heap block around an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    /// The offset of the address in the block.
    pub offset: u64,
    /// The block's size in bytes.
    pub size: u64,
    /// The source location of the block's allocation. Only the first mention of the block in a finding has it.
    pub allocated_at: Option<String>,
}

/// The object or event that a blocked thread waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// A lock, or an object that others signal.
    Object {
        /// The kind of the object, such as `mutex`, as in [`crate::thread::Lock::kind`].
        kind: String,
        /// The name of the object that the thread waits for.
        name: Name,
        /// The label of another thread that waits to write, and gets the lock first.
        behind: Option<String>,
    },
    /// The thread waits for the end of the thread with this number.
    Join(u32),
    /// The thread waits for the value in this memory to change.
    Change(Name),
    /// The thread waits for something else, which the text describes.
    Text(String),
}

json_as_text!(Name, |text| Name::from(text.as_str()));
json_as_text!(Wanted, |text| Wanted::from(text.as_str()));

impl Name {
    /// The variable's name with its members, if this names a variable.
    pub fn variable_name(&self) -> Option<&str> {
        match self {
            Name::Variable(path) => Some(path),
            _ => None,
        }
    }

    /// Whether both names refer to the same object.
    pub fn names_same_object(&self, other: &Name) -> bool {
        match (self, other) {
            (Name::Address(own, _), Name::Address(other, _)) => own == other,
            _ => self == other,
        }
    }

    fn parse(text: &str) -> Option<Name> {
        let Some(rest) = text.strip_prefix("at 0x") else {
            return Some(Name::Variable(text.strip_prefix('`')?.strip_suffix('`')?.into()));
        };
        let (address, block) = match rest.split_once(" (") {
            Some((address, block)) => (address, Some(Block::parse(block.strip_suffix(')')?)?)),
            None => (rest, None),
        };
        Some(Name::Address(u64::from_str_radix(address, 16).ok()?, block))
    }
}

impl Block {
    fn parse(text: &str) -> Option<Block> {
        let (offset, rest) = text
            .strip_prefix("offset ")
            .map_or(Some(("0", text)), |rest| rest.split_once(" of "))?;
        let (size, rest) = rest.strip_prefix("a block of ")?.split_once(" bytes")?;
        Some(Block {
            offset: offset.parse().ok()?,
            size: size.parse().ok()?,
            allocated_at: rest.strip_prefix(" allocated at ").map(String::from),
        })
    }
}

impl Wanted {
    /// The name of the object or memory that the thread waits for.
    pub fn name(&self) -> Option<&Name> {
        match self {
            Wanted::Object { name, .. } | Wanted::Change(name) => Some(name),
            _ => None,
        }
    }

    /// The kind of the object that the thread waits for, such as `mutex`; empty if it does not wait for an object.
    pub fn kind(&self) -> &str {
        match self {
            Wanted::Object { kind, .. } => kind,
            _ => "",
        }
    }

    fn parse(text: &str) -> Option<Wanted> {
        if let Some(thread) = text.strip_prefix("the end of thread T") {
            return thread.parse().ok().map(Wanted::Join);
        }
        if let Some(name) = text.strip_prefix("a change of ") {
            return Some(Wanted::Change(name.into()));
        }
        let queued = text
            .strip_suffix(", which waits to write")
            .and_then(|text| text.split_once(" behind "));
        let (text, behind) = queued.map_or((text, None), |(text, thread)| (text, Some(thread.into())));
        let end_of_kind = [" `", " at 0x"].iter().filter_map(|start| text.find(start)).min()?;
        Some(Wanted::Object {
            kind: text[..end_of_kind].into(),
            name: text[end_of_kind + 1..].into(),
            behind,
        })
    }
}

impl From<&str> for Name {
    fn from(text: &str) -> Name {
        let exact = Name::parse(text).filter(|name| name.to_string() == text);
        exact.unwrap_or_else(|| Name::Text(text.into()))
    }
}

impl From<&str> for Wanted {
    fn from(text: &str) -> Wanted {
        let exact = Wanted::parse(text).filter(|wanted| wanted.to_string() == text);
        exact.unwrap_or_else(|| Wanted::Text(text.into()))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Variable(path) => write!(f, "`{path}`"),
            Name::Address(address, None) => write!(f, "at {address:#x}"),
            Name::Address(address, Some(block)) => write!(f, "at {address:#x} ({block})"),
            Name::Alias(number) => write!(f, "#{number}"),
            Name::Text(text) => f.write_str(text),
        }
    }
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.offset > 0 {
            write!(f, "offset {} of ", self.offset)?;
        }
        write!(f, "a block of {} bytes", self.size)?;
        self.allocated_at
            .iter()
            .try_for_each(|place| write!(f, " allocated at {place}"))
    }
}

impl fmt::Display for Wanted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wanted::Object { kind, name, behind } => {
                write!(f, "{kind} {name}")?;
                behind
                    .iter()
                    .try_for_each(|thread| write!(f, " behind {thread}, which waits to write"))
            }
            Wanted::Join(thread) => write!(f, "the end of thread T{thread}"),
            Wanted::Change(name) => write!(f, "a change of {name}"),
            Wanted::Text(text) => f.write_str(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_text_becomes_typed_and_is_written_back_unchanged() {
        let text = "read-write lock at 0x10 (offset 8 of a block of 48 bytes allocated at (x).c:3) behind thread T2, which waits to write";
        let wanted = Wanted::from(text);
        assert_eq!((wanted.kind(), wanted.to_string().as_str()), ("read-write lock", text));
        assert!(wanted.name().unwrap().names_same_object(&Name::Address(0x10, None)));
        assert_eq!(Wanted::from("the end of thread T3"), Wanted::Join(3));
        assert_eq!(Name::from("`a.b`").variable_name(), Some("a.b"));
        for odd in ["time to pass", "at 0x010", "mutex at 0x", "`", "the end of thread T+1"] {
            assert_eq!(Wanted::from(odd).to_string(), odd);
            assert_eq!(Name::from(odd), Name::Text(odd.into()));
        }
    }
}
