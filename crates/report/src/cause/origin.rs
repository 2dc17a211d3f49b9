//! The origin of a finding: names for the statements that the finding is attributed to, which stay the same when other code is edited.

use super::statement::SourceStatement;
use crate::finding::{Access, Finding, Frame, Lock, Object, Origin, Site};
use crate::frame::{is_same_line_and_column, user_frame};
use crate::location::synchronising_frame;
use crate::object_name::Name;
use crate::schema;
use crate::source::Sources;
use crate::text::hash;
use std::collections::BTreeSet;

/// The version of the rules that attribute a failure to statements. Raise it when the same failure may be attributed to other statements
/// than before.
const ATTRIBUTION_RULES_VERSION: u32 = 2;

impl Site {
    /// Creates the stable identifier (site) of a statement that accesses the variable with this member path. `name` is stored as the
    /// variable's name, unless the statement's text already mentions a part of the path.
    fn new(frame: &Frame, path: &[&str], name: Option<&str>, sources: &mut Sources) -> Site {
        let statement = SourceStatement::from_frame(frame, sources);
        let is_named = path.iter().any(|part| statement.mentions_identifier(part));
        Site {
            key: statement.key,
            variable: name.filter(|_| !is_named).map(String::from),
        }
    }

    pub(super) fn hash_of_site_and_variable(&self) -> String {
        hash([&self.key, self.variable.as_deref().unwrap_or_default()])
    }

    pub(super) fn has_other_variable(&self, other: &Site) -> bool {
        matches!((&self.variable, &other.variable), (Some(a), Some(b)) if a != b)
    }

    pub(crate) fn is_same_site(&self, other: &Site) -> bool {
        self.key == other.key && !self.has_other_variable(other)
    }
}

impl Origin {
    /// Computes the origin (stable names of the blamed statements) of a finding that this [`command`] showed. Reads the source files.
    pub fn of(finding: &Finding, command: Option<&str>, sources: &mut Sources) -> Origin {
        let mut origin = match finding.accesses.is_empty() {
            true => Origin::from_failure(finding, command.unwrap_or_default(), sources),
            false => Origin::from_race(finding, sources),
        };
        origin.revision = ATTRIBUTION_RULES_VERSION;
        origin.commands.extend(command.map(String::from));
        origin
    }

    fn from_race(finding: &Finding, sources: &mut Sources) -> Origin {
        let path = finding.object.as_ref().map(variable_path).unwrap_or_default();
        let is_global = finding.object.as_ref().is_some_and(|object| object.kind == "global");
        let site = |(access, frame): (&Access, Frame)| {
            // Inside a library the last members are the library's own, and differ between the pairs of one bug.
            let name = match access.is_direct() {
                true => path.last(),
                false => path.first().filter(|_| is_global),
            };
            Site::new(&frame, &path, name.copied(), sources)
        };
        let sites: Vec<Site> = blamed_statements(finding).into_iter().map(site).collect();
        Origin {
            key: sites
                .iter()
                .map(Site::hash_of_site_and_variable)
                .min()
                .unwrap_or(finding.fingerprint.clone()),
            sites,
            ..Origin::default()
        }
    }

    fn from_failure(finding: &Finding, command: &str, sources: &mut Sources) -> Origin {
        let mut origin = Origin::default();
        // Other scenarios and schedules show the same violation at other statements.
        if let Some((scenario, violation)) = finding.scenario.as_ref().and_then(|own| Some((own, own.violation?))) {
            origin.key = hash([command, &schema::name(&violation), &scenario.blamed.join(" ")]);
            origin.failure = Some(origin.key.clone());
            return origin;
        }
        let mut plain = |frame: Option<&Frame>| frame.map(|frame| Site::new(frame, &[], None, sources));
        let class = if let Some(misuse) = &finding.misuse {
            let frame = synchronising_frame(&misuse.stack).or(synchronising_frame(&misuse.taken));
            let name = misuse.object.as_ref().map(|lock| &lock.name);
            origin
                .sites
                .extend(frame.map(|frame| site_of_lock_call(frame, name, sources)));
            schema::name(&misuse.kind)
        } else if let Some(block) = &finding.freed {
            origin
                .sites
                .extend(plain(user_frame(&block.freed.as_ref().unwrap_or(&block.used).stack)));
            "freed".into()
        } else if !finding.tasks.is_empty() {
            let sites = finding.tasks.iter().filter_map(|task| plain(task.await_point()));
            origin.sites.extend(sites.collect::<BTreeSet<_>>());
            "blocked".into()
        } else if !finding.threads.is_empty() {
            let blocked = finding.blocked_threads().into_iter();
            let sites = blocked.filter_map(|t| {
                Some(site_of_lock_call(
                    synchronising_frame(&t.stack)?,
                    t.wants.name(),
                    sources,
                ))
            });
            origin.sites.extend(sites.collect::<BTreeSet<_>>());
            "blocked".into()
        } else {
            let end = plain(finding.ended_at.as_ref().and_then(|end| user_frame(&end.stack)));
            let harm = finding.harm.as_ref().map(|harm| schema::name(&harm.kind));
            let place = end.as_ref().map_or("", |site| &site.key);
            let how = hash([&harm.unwrap_or_default(), place]);
            origin.failure = Some(hash([&how, command]));
            if let Some(site) = plain(self_racing_statement(finding)) {
                // The key of a race at that statement, which another hunt may prove instead.
                origin.key = site.hash_of_site_and_variable();
                origin.sites.push(site);
                return origin;
            }
            if let Some(gap) = plain(finding.frame_where_preempted_thread_resumes()) {
                origin.sites.push(gap);
                "atomicity".into()
            } else {
                let swapped = finding.swapped_stacks().into_iter();
                origin
                    .sites
                    .extend(swapped.filter_map(|stack| plain(synchronising_frame(stack))));
                if origin.sites.is_empty() && end.is_some() {
                    origin.key.clone_from(&how);
                }
                how
            }
        };
        if !origin.sites.is_empty() {
            let sites: BTreeSet<String> = origin.sites.iter().map(Site::hash_of_site_and_variable).collect();
            origin.key = hash(sites.iter().chain([&class]));
        } else if origin.key.is_empty() {
            origin.key = hash([&finding.fingerprint, command]);
        }
        origin
    }

    /// Whether two failures, misuses or deadlocks are the same, though other schedules may have shown them.
    pub(super) fn is_same_failure(&self, other: &Origin) -> bool {
        let is_untraced = self.sites.is_empty() || other.sites.is_empty();
        let ends_alike = self.failure.is_some() && self.failure == other.failure;
        self.key == other.key || ends_alike && (is_untraced || self.shares_site(other))
    }

    pub(super) fn shares_site(&self, other: &Origin) -> bool {
        self.sites.iter().any(|a| other.sites.iter().any(|b| a.is_same_site(b)))
    }
}

/// The statement at which a run fails, if the steps whose order decides the failure are all at that same statement, as with an unlocked
/// `push_back`.
fn self_racing_statement(failure: &Finding) -> Option<&Frame> {
    let end = user_frame(&failure.ended_at.as_ref()?.stack)?;
    let swapped = failure.swapped_stacks();
    let is_there = |stack: &&[Frame]| user_frame(stack).is_some_and(|frame| is_same_line_and_column(frame, end));
    (!swapped.is_empty() && swapped.iter().all(is_there)).then_some(end)
}

/// The stable identifier (site) of the statement at `frame`, which makes a call on the lock with this name.
fn site_of_lock_call(frame: &Frame, name: Option<&Name>, sources: &mut Sources) -> Site {
    let path = split_member_path(name.and_then(Name::variable_name).unwrap_or_default());
    // The members of a lock depend on its implementation, and the names of its owners on the test.
    let name = path.first().filter(|_| path.len() == 1);
    Site::new(frame, &path, name.copied(), sources)
}

/// A key for a program and its input that does not depend on the build or on where the checkout is.
pub fn command(program: &str, arguments: &[String], stdin: &[u8]) -> String {
    let portable = |word: &str| match (word.find('/'), word.rsplit_once('/')) {
        (Some(at), Some((_, name))) if at == 0 || word[..at].ends_with(['=', ':']) => format!("{}{name}", &word[..at]),
        _ => word.to_string(),
    };
    let name = program.rsplit('/').next().unwrap_or_default();
    // Cargo appends a hash that depends on the toolchain and the path.
    let is_hash = |text: &str| text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let name = name
        .rsplit_once('-')
        .filter(|(_, last)| is_hash(last))
        .map_or(name, |(name, _)| name);
    let words = [name.to_string(), stdin.escape_ascii().to_string()].into_iter();
    hash(words.chain(arguments.iter().map(|argument| portable(argument))))
}

/// If exactly one access of a race holds a lock, returns the unlocked access and the locked one.
pub(super) fn unlocked_and_locked(race: &Finding) -> Option<(&Access, &Access)> {
    match &race.accesses[..] {
        [a, b] if a.locks.is_empty() && !b.locks.is_empty() => Some((a, b)),
        [a, b] if b.locks.is_empty() && !a.locks.is_empty() => Some((b, a)),
        _ => None,
    }
}

/// The statements that a race is attributed to. If only one access holds a lock, this is only the other access, at its first frame outside
/// the helper functions that both call.
pub(super) fn blamed_statements(race: &Finding) -> Vec<(&Access, Frame)> {
    let Some((unlocked, locked)) = unlocked_and_locked(race) else {
        let innermost = |access| Some((access, Access::user_frames(access).into_iter().next()?));
        return race.accesses.iter().filter_map(innermost).collect();
    };
    let (frames, others) = (unlocked.user_frames(), locked.user_frames());
    let shared = frames
        .iter()
        .zip(&others)
        .take_while(|(a, b)| is_same_line_and_column(a, b))
        .count();
    let frame = frames.get(shared).or(frames.first());
    frame.map(|frame| (unlocked, frame.clone())).into_iter().collect()
}

/// The name of an object's variable followed by its members, without array indices and without libstdc++'s internal members.
pub(super) fn variable_path(object: &Object) -> Vec<&str> {
    let is_variable = !matches!(object.kind.as_str(), "descriptor" | "mapping");
    split_member_path(object.name.as_deref().filter(|_| is_variable).unwrap_or_default())
}

fn split_member_path(name: &str) -> Vec<&str> {
    let parts = name.split('.').take_while(|part| !part.starts_with("_M_"));
    let parts = parts.filter_map(|part| part.split('[').next()?.rsplit("::").next());
    parts.filter(|part| !part.is_empty()).collect()
}

/// A name for a lock that is the same in every run.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum StableLockName {
    /// The lock is in a variable, and this is the last member of its name.
    Member(String),
    /// The lock is in a heap block: its offset in the block, and the block's size.
    InBlock(u64, u64),
    /// The lock's address is in no variable, and the run did not record its heap block.
    Unknown,
}

impl StableLockName {
    pub(super) fn from_lock(lock: &Lock) -> StableLockName {
        match &lock.name {
            Name::Variable(path) => {
                StableLockName::Member(split_member_path(path).last().copied().unwrap_or_default().into())
            }
            Name::Address(_, Some(block)) => StableLockName::InBlock(block.offset, block.size),
            _ => StableLockName::Unknown,
        }
    }

    pub(super) fn may_be_same_lock(&self, other: &StableLockName) -> bool {
        use StableLockName::{InBlock, Unknown};
        self == other || matches!((self, other), (InBlock(..), Unknown) | (Unknown, InBlock(..)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_does_not_depend_on_the_checkout() {
        let key = |program, argument: &str| command(program, &[argument.into()], b"");
        let here = key("/a/deps/store-0123456789abcdef", "--data=/a/in.txt");
        assert_eq!(here, key("/b/deps/store-fedcba9876543210", "--data=/b/in.txt"));
        assert_ne!(here, key("/a/deps/store-0123456789abcdef", "--data=/a/other.txt"));
        assert_ne!(key("t", "Some/Sizes.Fill/0"), key("t", "Other/Sizes.Fill/0"));
    }
}
