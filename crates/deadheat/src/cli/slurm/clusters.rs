//! The clusters that the user has chosen for `sbatch`. Slurm's other commands see the jobs only if they name them too.

use std::ffi::OsString;

/// The value of the last `--clusters` or `-M` among the arguments for `sbatch`.
pub(super) fn clusters_from_sbatch_arguments(arguments: &[OsString]) -> Option<String> {
    let mut words = arguments.iter().map(|word| word.to_string_lossy().into_owned());
    let mut clusters = None;
    while let Some(word) = words.next() {
        clusters = match word.split_once('=') {
            Some(("--clusters" | "--cluster", value)) => Some(value.to_owned()),
            _ if matches!(&*word, "--clusters" | "--cluster" | "-M") => words.next(),
            _ => word.strip_prefix("-M").map(|value| value.trim().into()).or(clusters),
        };
    }
    clusters
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_is_found() {
        for (arguments, expected) in [
            ("--clusters=a,b --time=5", Some("a,b")),
            ("--cluster a", Some("a")),
            ("-M a -p batch", Some("a")),
            ("--clusters a -Mb", Some("b")),
            ("--cluster-constraint=gpu --mem=1M", None),
        ] {
            let words: Vec<OsString> = arguments.split(' ').map(Into::into).collect();
            assert_eq!(
                clusters_from_sbatch_arguments(&words).as_deref(),
                expected,
                "{arguments}"
            );
        }
    }
}
