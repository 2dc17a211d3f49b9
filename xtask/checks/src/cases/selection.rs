//! Which cases are run, at which levels, with which seeds.

use std::path::{Path, PathBuf};

use super::annotation::Case;
use super::stage::{Level, Stage};

/// What the command line asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Everything instead of the default choice.
    pub full: bool,
    /// Only one case of each expectation and set of stages.
    pub smoke: bool,
    /// Only a few cases of each folder.
    pub cross_section: bool,
    /// Every case, and those of the cross-section in its way.
    pub varied: bool,
    /// Only the cases that the cross-section runs in a container.
    pub sample: bool,
    /// Everything runs in a container.
    pub restricted: bool,
    /// Whether a library synchronises unseen, so that candidates may be surplus or stay unproven.
    pub opaque: bool,
    /// Only cases whose name contains this.
    pub filter: String,
    /// Only this level, for all cases.
    pub level: Option<Level>,
    /// Number of seeds, from 0, if it was said.
    pub seeds: Option<u64>,
    /// Jobs at once.
    pub parallel: usize,
    /// The tool, if it is not the one in `dist`.
    pub tool: Option<PathBuf>,
    /// Cases whose names contain this are left out.
    pub skip: Option<String>,
    /// This stage alone.
    pub stage: Option<Stage>,
    /// The clang, if it is not the default one.
    pub clang: Option<String>,
}

/// Seeds of the default choice.
const FEW_SEEDS: u64 = 1;
/// Seeds of the full choice: 0 to 8.
const ALL_SEEDS: u64 = 9;
/// Most seeds of a case that is explored, by choice: an exploration is long, and the same with each.
const EXPLORED: [u64; 2] = [1, 3];

/// The longest cases, one in each line. `--varied` leaves them out, so that `make test` stays within its time; `make test-full` has them.
pub(super) const LONG_CASES: &str = include_str!("../../long-cases.txt");

/// Cases that take as long as ten others. The cross-section and `--smoke` choose others where they can.
const SLOW: [&str; 7] = [
    "c/environments/sscanf_guards_a_race.c",
    "c/harm/hang.c",
    "c/harm/long_computation.c",
    "cpp/inputs/view_and_from_chars.cpp",
    "cpp/partial_deadlock/heartbeat.cpp",
    "rust/mutex/crossed.rs",
    "rust/reuse/ticket.rs",
];

/// Cases that map more than the 320 GiB that a hunt has in a container. The cross-section leaves them out.
const TOO_LARGE_FOR_CONTAINERS: [&str; 1] = ["c/address/huge.c"];

/// A case at a level, with a front end.
#[derive(Clone, Debug)]
pub struct Job<'a> {
    /// The case.
    pub case: &'a Case,
    /// The level.
    pub level: Level,
    /// The compiler whose own instrumentation takes the place of the pass, if one does.
    pub frontend: Option<&'a str>,
    /// It is hunted with each seed below this.
    pub seeds: u64,
    /// Whether its runs in place are compared with their snapshots and with fresh processes.
    pub checks_in_place: bool,
    /// Whether it runs as in a container without privileges.
    pub restricted: bool,
    /// Whether a library synchronises unseen, so that candidates may be surplus or stay unproven.
    pub opaque: bool,
    /// The clang, if it is not the default one.
    pub clang: Option<String>,
}

impl Job<'_> {
    /// What tells it apart from other jobs of its case: `O1`, `O1-gcc`.
    pub fn variant(&self) -> String {
        let level = self.level.flag().trim_start_matches('-');
        let parts = [Some(level), self.frontend, self.clang.as_deref()];
        parts.into_iter().flatten().collect::<Vec<_>>().join("-")
    }
}

impl Options {
    /// Reads the command line.
    pub fn parse(arguments: &[String]) -> Result<Options, String> {
        let mut options = Options {
            full: false,
            smoke: false,
            cross_section: false,
            varied: false,
            sample: false,
            restricted: false,
            opaque: false,
            filter: String::new(),
            level: None,
            seeds: None,
            parallel: crate::queue::default_workers(),
            tool: None,
            skip: None,
            stage: None,
            clang: None,
        };
        let mut rest = arguments.iter();
        while let Some(argument) = rest.next() {
            let mut value = || rest.next().ok_or_else(|| format!("{argument} wants a value"));
            let number = |text: &String| match text.parse::<u64>() {
                Ok(n) if n > 0 => Ok(n),
                _ => Err(format!("{argument} wants a number above 0, not `{text}`")),
            };
            match argument.as_str() {
                "--full" => options.full = true,
                "--smoke" => options.smoke = true,
                "--cross-section" => options.cross_section = true,
                "--varied" => options.varied = true,
                "--sample" => (options.cross_section, options.sample) = (true, true),
                "--restricted" => options.restricted = true,
                "--opaque" => options.opaque = true,
                "--filter" => options.filter = value()?.clone(),
                "--skip" => options.skip = Some(value()?.clone()),
                "--level" => options.level = Some(value()?.parse()?),
                "--seeds" => options.seeds = Some(number(value()?)?),
                "-j" => options.parallel = number(value()?)? as usize,
                "--stage" => options.stage = Some(value()?.parse()?),
                "--clang" => options.clang = Some(value()?.clone()),
                "--tool" => options.tool = Some(value()?.into()),
                other => return Err(format!("unknown argument `{other}`")),
            }
        }
        if options.smoke && options.full {
            return Err("--smoke and --full exclude each other".into());
        }
        Ok(options)
    }

    /// Seeds of a case.
    fn seeds(&self, case: &Case) -> u64 {
        let all = if self.full { ALL_SEEDS } else { FEW_SEEDS };
        let explored = case.stages.contains(&Stage::Explore);
        let most = if explored {
            EXPLORED[usize::from(self.full)]
        } else {
            all
        };
        self.seeds.unwrap_or(most)
    }
}

/// The jobs that the options ask for.
pub fn jobs<'a>(cases: &'a [Case], options: &Options) -> Vec<Job<'a>> {
    let mut jobs = Vec::new();
    let is_skipped = |case: &Case| options.skip.as_ref().is_some_and(|text| case.name.contains(text));
    let mut wanted: Vec<&Case> = cases
        .iter()
        .filter(|c| c.name.contains(&options.filter) && !is_skipped(c))
        .collect();
    wanted.retain(|case| !options.varied || !LONG_CASES.lines().any(|name| name == case.name));
    let section = match options.cross_section || options.varied {
        true => cross_section(&wanted),
        false => Vec::new(),
    };
    if options.cross_section {
        wanted.clone_from(&section);
    }
    if options.smoke {
        wanted.sort_by_key(|case| SLOW.contains(&case.name.as_str()));
    }
    let mut kinds = Vec::new();
    for case in wanted {
        let (sampled, is_in_section) = (is_sampled(case), section.iter().any(|other| other.name == case.name));
        let kind = (&case.expect, &case.stages);
        if options.smoke && kinds.contains(&kind) || options.sample && !sampled {
            continue;
        }
        kinds.push(kind);
        for level in Level::ALL {
            let chosen = match options.level {
                Some(only) => level == only,
                None => options.full || Some(level) == default_level(case),
            };
            if chosen && case.levels.contains(&level) {
                let job = Job {
                    case,
                    level,
                    frontend: None,
                    seeds: options.seeds(case),
                    checks_in_place: is_in_section && (1..=2).contains(&(name_hash(case) % 5)),
                    restricted: options.restricted || is_in_section && sampled && !options.sample,
                    opaque: options.opaque,
                    clang: options.clang.clone(),
                };
                let frontends = case.frontends.iter().map(|name| Job {
                    frontend: Some(name),
                    ..job.clone()
                });
                jobs.extend(frontends);
                if case.frontends.is_empty() {
                    jobs.push(job);
                }
            }
        }
    }
    jobs
}

/// Whether the cross-section runs this case in a container.
fn is_sampled(case: &Case) -> bool {
    case.stages.contains(&Stage::Hunt) && name_hash(case) % 5 >= 2
}

/// The cross-section runs at least this many cases in a container.
const IN_CONTAINER: usize = 100;

/// One case of each folder, one of each further expectation and set of stages, and further ones up to [`IN_CONTAINER`]. A Rust case
/// takes three times as long as others, so Rust has only one of each expectation and set of stages. The
/// hash of the name decides, so adding a case rarely moves another.
fn cross_section<'a>(cases: &[&'a Case]) -> Vec<&'a Case> {
    let mut by_hash = cases.to_vec();
    by_hash.retain(|case| !crate::dependencies::needs_more(&case.name));
    by_hash.retain(|case| !TOO_LARGE_FOR_CONTAINERS.contains(&case.name.as_str()));
    // Exploring a Rust case takes as long as thirty others.
    by_hash.retain(|case| !(case.name.starts_with("rust/") && case.stages.contains(&Stage::Explore)));
    by_hash.sort_by_key(|case| (SLOW.contains(&case.name.as_str()), !is_sampled(case), name_hash(case)));
    let folder = |case: &'a Case| Path::new(&case.name).parent();
    let is_rust = |case: &Case| case.name.starts_with("rust/");
    let mut chosen: Vec<&Case> = Vec::new();
    for case in by_hash.iter().copied() {
        let is_alike = |c: &&Case| (&c.expect, &c.stages, is_rust(c)) == (&case.expect, &case.stages, is_rust(case));
        let is_new_kind = !SLOW.contains(&case.name.as_str()) && !chosen.iter().any(is_alike);
        if is_new_kind || !is_rust(case) && chosen.iter().all(|other| folder(other) != folder(case)) {
            chosen.push(case);
        }
    }
    let missing = IN_CONTAINER.saturating_sub(chosen.iter().filter(|case| is_sampled(case)).count());
    by_hash.retain(|case| {
        is_sampled(case)
            && !is_rust(case)
            && !SLOW.contains(&case.name.as_str())
            && chosen.iter().all(|c| c.name != case.name)
    });
    chosen.extend(by_hash.into_iter().take(missing));
    chosen.sort_by_key(|case| &case.name);
    chosen
}

/// The one level at which a case runs by default: -O0 for a sixth of the cases, -O2 for another sixth, else -O1. The
/// FNV-1a hash of the name decides, so adding a case moves no other. Explorations stay at -O1. A case that does not hold
/// at its level runs at one where it does.
fn default_level(case: &Case) -> Option<Level> {
    let preferred = match name_hash(case) % 6 {
        _ if case.stages.contains(&Stage::Explore) => Level::O1,
        0 => Level::O0,
        3 => Level::O2,
        _ => Level::O1,
    };
    let mut levels = [preferred, Level::O1, Level::O0, Level::O2].into_iter();
    levels.find(|level| case.levels.contains(level))
}

fn name_hash(case: &Case) -> u64 {
    case.name.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |h, b| {
        (h ^ u64::from(b)).wrapping_mul(0x100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(words: &[&str]) -> Result<Options, String> {
        Options::parse(&words.iter().map(|w| w.to_string()).collect::<Vec<_>>())
    }

    #[test]
    fn reads_options() {
        let all = options(&["--full", "--filter", "fence", "--level", "O2", "-j", "3"]).unwrap();
        assert!(all.full && all.filter == "fence" && all.level == Some(Level::O2) && all.parallel == 3);
        assert_eq!(options(&["--seeds", "4"]).unwrap().seeds, Some(4));
        assert!(options(&["--seeds", "0"]).is_err());
        assert!(options(&["--level"]).is_err());
        assert!(options(&["--level", "O7"]).is_err());
        assert!(options(&["what"]).is_err());
    }

    #[test]
    fn the_cross_section_has_every_folder_and_every_kind() {
        let case = |name: String, head: &str| Case::parse(Path::new(&name), &name, head).unwrap();
        let silent = |name: String| case(name, "//@ expect: none\n");
        let mut cases: Vec<Case> = (0..600).map(|i| silent(format!("c/{}/{i}.c", i / 3))).collect();
        cases.push(case("c/0/explored.c".into(), "//@ expect: none\n//@ stages: explore\n"));
        cases.push(silent(SLOW[0].into()));
        let chosen = jobs(&cases, &options(&["--cross-section"]).unwrap());
        let folder = |case: &Case| Path::new(&case.name).parent().unwrap().to_owned();
        assert!(
            cases
                .iter()
                .all(|case| chosen.iter().any(|job| folder(job.case) == folder(case)))
        );
        assert!(chosen.iter().any(|job| job.case.name == "c/0/explored.c"));
        assert!(chosen.len() <= 202, "{}", chosen.len());

        cases.extend((0..30).map(|i| silent(format!("rust/{i}/a.rs"))));
        let chosen = jobs(&cases, &options(&["--cross-section"]).unwrap());
        assert_eq!(
            chosen.iter().filter(|job| job.case.name.starts_with("rust/")).count(),
            1
        );
    }

    #[test]
    fn chooses_levels() {
        let case = |name: &str, head: &str| Case::parse(Path::new(name), name, head).unwrap();
        let text = "//@ expect: none\n";
        let cases: Vec<Case> = (0..300).map(|i| case(&format!("c/t/{i}.c"), text)).collect();
        let default = jobs(&cases, &options(&[]).unwrap());
        assert_eq!(default.len(), 300);
        for level in [Level::O0, Level::O2] {
            let count = default.iter().filter(|job| job.level == level).count();
            assert!((30..70).contains(&count), "{count} at {level}");
        }
        assert_eq!(jobs(&cases, &options(&["--smoke"]).unwrap()).len(), 1);
        assert_eq!(jobs(&cases, &options(&["--full"]).unwrap()).len(), 900);
        assert_eq!(
            jobs(&cases, &options(&["--filter", "/17.c", "--level", "O0"]).unwrap()).len(),
            1
        );
        let only = [case("c/t/a.c", "//@ expect: none\n//@ levels: O0 merged above\n")];
        assert_eq!(jobs(&only, &options(&[]).unwrap()).len(), 1);
    }
}
