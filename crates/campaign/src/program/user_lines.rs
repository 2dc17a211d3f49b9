//! The lines of the user's code that have instrumentation sites.

use deadheat_report::call::is_statement;
use deadheat_report::concurrency::{Files, LineCoverage};
use deadheat_report::finding::Frame;
use deadheat_wire::sites::Site;
use std::path::{Component, PathBuf};

/// The innermost frame of the user's code among the inlined locations of an instrumentation site.
fn innermost_user_frame(site: &Site) -> Option<Frame> {
    let locations = std::iter::successors(site.location.as_ref(), |location| location.inlined_at.as_deref());
    let mut frames = locations.map(|location| Frame {
        file: location.file.clone(),
        directory: location.directory.clone(),
        line: location.line,
        column: location.column,
        ..Frame::default()
    });
    frames.find(is_statement)
}

/// The path of a frame's file, without `..`.
pub fn normalised_source_path(frame: &Frame) -> String {
    let mut path = PathBuf::new();
    for component in frame.path().components() {
        if component != Component::ParentDir || !path.pop() {
            path.push(component);
        }
    }
    path.to_string_lossy().into_owned()
}

/// The coverage entry for a frame's source line, which is created if it is missing.
pub fn line_coverage_entry<'a>(files: &'a mut Files, frame: &Frame) -> &'a mut LineCoverage {
    files
        .entry(normalised_source_path(frame))
        .or_default()
        .entry(frame.line)
        .or_default()
}

/// Builds the concurrency coverage table for the source lines of these instrumented statements, with all counts zero. A line counts as
/// synchronising only if it makes an atomic operation directly.
pub fn all(sites: impl Iterator<Item = Site>) -> Files {
    let mut files = Files::new();
    for site in sites {
        let Some(frame) = innermost_user_frame(&site) else {
            continue;
        };
        let mut inlined = std::iter::successors(site.location.as_ref(), |location| location.inlined_at.as_deref());
        let first_other = inlined.find(|location| location.file == frame.file || !location.file.contains("atomic"));
        // A run does not tell whether an atomic operation inside a library's function was reached.
        match (
            site.desc.kind.is_atomic(),
            first_other.is_some_and(|location| location.file == frame.file),
        ) {
            (true, true) => line_coverage_entry(&mut files, &frame).contended = Some(0),
            (true, false) => {}
            (false, _) => line_coverage_entry(&mut files, &frame).concurrent = 0,
        }
    }
    files
}
