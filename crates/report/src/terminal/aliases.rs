//! Short names for objects that have only an address: `mutex #1`, with one line that says what `#1` is.
//!
//! A finding stores such an object as the text `at 0x5010 (offset 8 of a block of 48 bytes allocated at a.c:3)`.

use crate::finding::{Finding, Lock};

/// The addresses in order of their numbers, each with the longest description that came with it.
#[derive(Default)]
pub struct Aliases(Vec<(String, String)>);

impl Aliases {
    /// Replaces the addresses in all names of the finding.
    pub fn apply(&mut self, finding: &mut Finding) {
        for access in &mut finding.accesses {
            self.locks(&mut access.locks);
        }
        for waiting in &mut finding.threads {
            self.replace(&mut waiting.wants);
            self.locks(&mut waiting.locks);
        }
        if let Some(misuse) = &mut finding.misuse {
            self.replace(&mut misuse.what);
        }
        for read in finding.weak_memory.iter_mut().flat_map(|weak| &mut weak.stale_reads) {
            self.replace(&mut read.variable);
        }
        for event in finding.story.iter_mut().flat_map(|story| &mut story.events) {
            self.replace(&mut event.does);
            event.object.iter_mut().for_each(|object| self.replace(object));
        }
        let swap = finding.story.iter_mut().flat_map(|story| &mut story.swap);
        for event in swap.flat_map(|swap| &mut swap.passing) {
            self.replace(&mut event.does);
        }
    }

    fn locks(&mut self, locks: &mut [Lock]) {
        for lock in locks {
            self.replace(&mut lock.kind);
            self.replace(&mut lock.name);
        }
    }

    fn replace(&mut self, text: &mut String) {
        // JSON's name for every lock that is built from atomics, which most of Rust's are.
        *text = text.replace("hand-made lock", "lock");
        while let Some(start) = text.find("at 0x") {
            let digits = text[start + 5..].chars().take_while(char::is_ascii_hexdigit).count();
            let address_end = start + 5 + digits;
            let end = address_end + description_length(&text[address_end..]);
            let (address, description) = (&text[start..address_end], &text[address_end..end]);
            let index = self.0.iter().position(|(known, _)| known == address);
            let index = index.unwrap_or_else(|| {
                self.0.push((address.into(), String::new()));
                self.0.len() - 1
            });
            if description.len() > self.0[index].1.len() {
                self.0[index].1 = description.into();
            }
            text.replace_range(start..end, &format!("#{}", index + 1));
        }
    }

    /// A line for each alias that the text uses and of which more than the address is known.
    pub fn legend(&self, text: &str) -> String {
        let mut lines = String::new();
        for (number, (address, description)) in (1..).zip(&self.0) {
            let alias = format!(" #{number}");
            let mut after = text.split(&alias).skip(1);
            if !description.is_empty() && after.any(|rest| !rest.starts_with(|c: char| c.is_ascii_digit())) {
                lines += &format!(" {alias} is {address}{description}\n");
            }
        }
        lines
    }
}

/// The length of the description in parentheses that the text starts with, or 0.
fn description_length(text: &str) -> usize {
    if !text.starts_with(" (offset ") && !text.starts_with(" (a block of ") {
        return 0;
    }
    let mut depth = 0;
    let is_last = |c: char| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        c == ')' && depth == 0
    };
    text.find(is_last).map_or(0, |at| at + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_keeps_its_number_and_its_best_description() {
        let mut aliases = Aliases::default();
        let mut text = String::from(
            "mutex at 0x10 (a block of 8 bytes), futex at 0x20, mutex at 0x10 (a block of 8 bytes allocated at (x).c:3)",
        );
        aliases.replace(&mut text);
        assert_eq!(text, "mutex #1, futex #2, mutex #1");
        let legend = "  #1 is at 0x10 (a block of 8 bytes allocated at (x).c:3)\n";
        assert_eq!(aliases.legend(&text), legend);
        assert_eq!(aliases.legend("mutex #12"), "");
    }
}
