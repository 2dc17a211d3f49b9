//! Short names for objects that have only an address: `mutex #1`, with one line that says what `#1` is.

use crate::finding::{Event, Finding, Lock};
use crate::object_name::{Block, Name, Wanted};
use crate::trace::FieldAt;
use std::collections::HashMap;

/// The kind that JSON reports give to every lock that is built from atomics, as most of Rust's locks are.
const ATOMIC_LOCK_KIND: &str = "hand-made lock";

/// Assigns short names to addresses: a field name if one is known, otherwise a number such as `#1`. For each numbered address it keeps the
/// best description seen.
#[derive(Default)]
pub struct Aliases {
    numbered: Vec<(u64, Option<Block>)>,
    /// The names and addresses of the struct fields that the trace of the first finding mentions.
    fields: Vec<FieldAt>,
    /// For each type name, the addresses of its heap blocks, in the order in which they were given a short name.
    blocks: HashMap<String, Vec<u64>>,
    /// Whether an address that is no known field stays as it is.
    keeps_addresses: bool,
}

impl Aliases {
    /// Creates an empty table of aliases. With `verbose`, only fields get a short name, and other addresses stay as they are.
    pub fn new(verbose: bool) -> Aliases {
        Aliases {
            keeps_addresses: verbose,
            ..Aliases::default()
        }
    }

    /// Replaces the raw addresses in all object names of the finding by short names: a field name or a number such as `#1`.
    pub fn apply(&mut self, finding: &mut Finding) {
        if self.numbered.is_empty() && self.fields.is_empty() {
            self.fields
                .extend(finding.story.iter().flat_map(|trace| &trace.fields).cloned());
        }
        for access in &mut finding.accesses {
            self.shorten_lock_names(&mut access.locks);
        }
        if let Some(remedy) = &mut finding.lock_remedy {
            self.shorten_lock_names(std::slice::from_mut(&mut remedy.lock));
        }
        for waiting in &mut finding.threads {
            match &mut waiting.wants {
                Wanted::Object { kind, name, .. } => self.shorten_name_in_text(kind, name),
                Wanted::Change(name) => self.shorten_name(name),
                _ => {}
            }
            self.shorten_lock_names(&mut waiting.locks);
        }
        if let Some(misuse) = &mut finding.misuse {
            for object in misuse.object.iter_mut().chain(&mut misuse.mutexes) {
                self.shorten_name_in_text(&mut misuse.what, &mut object.name);
            }
        }
        for read in finding.weak_memory.iter_mut().flat_map(|weak| &mut weak.stale_reads) {
            self.shorten_name(&mut read.variable);
        }
        let Some(trace) = &mut finding.story else { return };
        let passing = trace.swap.iter_mut().flat_map(|swap| &mut swap.passing);
        for Event { does, object, .. } in trace.events.iter_mut().chain(passing) {
            object.iter_mut().for_each(|name| self.shorten_name_in_text(does, name));
        }
        trace
            .events
            .iter_mut()
            .for_each(|event| self.shorten_lock_names(&mut event.locks));
    }

    fn shorten_lock_names(&mut self, locks: &mut [Lock]) {
        locks
            .iter_mut()
            .for_each(|lock| self.shorten_name_in_text(&mut lock.kind, &mut lock.name));
    }

    /// Replaces `name` by its short form, both in place and wherever `text` mentions it.
    fn shorten_name_in_text(&mut self, text: &mut String, name: &mut Name) {
        let long = name.to_string();
        self.shorten_name(name);
        if !matches!(name, Name::Alias(_) | Name::Address(..)) {
            *text = text.replace(&format!("object {long}"), &long);
        }
        *text = text.replace(&long, &name.to_string()).replace(ATOMIC_LOCK_KIND, "lock");
    }

    fn shorten_name(&mut self, name: &mut Name) {
        let Name::Address(address, block) = name else { return };
        if let Some(field) = self.field_name_at(*address) {
            return *name = field;
        }
        if self.keeps_addresses {
            return;
        }
        let index = self.numbered.iter().position(|(known, _)| known == address);
        let index = index.unwrap_or_else(|| {
            self.numbered.push((*address, None));
            self.numbered.len() - 1
        });
        let known = &mut self.numbered[index].1;
        if known.as_ref().is_none_or(|known| known.allocated_at.is_none()) {
            *known = block.take().or(known.take());
        }
        *name = Name::Alias(index + 1);
    }

    /// The name of the field at an address. In the second block of a type, `job.next` is called `job#2.next`.
    fn field_name_at(&mut self, address: u64) -> Option<Name> {
        let field = self.fields.iter().find(|field| field.address == address)?;
        let (structure, member) = field.name.split_once('.')?;
        let blocks = self.blocks.entry(structure.into()).or_default();
        if !blocks.contains(&field.block) {
            blocks.push(field.block);
        }
        Some(Name::Variable(
            match blocks.iter().position(|block| *block == field.block)? {
                0 => field.name.clone(),
                earlier => format!("{structure}#{}.{member}", earlier + 1),
            },
        ))
    }

    /// The legend for the short names such as `#1` that `text` uses: a line that describes each one of which more than the address is
    /// known.
    pub fn legend(&self, text: &str) -> String {
        let mut lines = String::new();
        for (number, (address, block)) in (1..).zip(&self.numbered) {
            let alias = format!(" {}", Name::Alias(number));
            let mut after = text.split(&alias).skip(1);
            if block.is_some() && after.any(|rest| !rest.starts_with(|c: char| c.is_ascii_digit())) {
                lines += &format!(" {alias} is {}\n", Name::Address(*address, block.clone()));
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_keeps_its_number_and_its_best_description() {
        let mut aliases = Aliases::default();
        let mut names = [
            "at 0x10 (a block of 8 bytes)",
            "at 0x20",
            "at 0x10 (a block of 8 bytes allocated at x.c:3)",
        ]
        .map(Name::from);
        names.iter_mut().for_each(|name| aliases.shorten_name(name));
        assert_eq!(names, [1, 2, 1].map(Name::Alias));
        let legend = "  #1 is at 0x10 (a block of 8 bytes allocated at x.c:3)\n";
        assert_eq!(aliases.legend("mutex #1, futex #2"), legend);
        assert_eq!(aliases.legend("mutex #12"), "");
    }
}
