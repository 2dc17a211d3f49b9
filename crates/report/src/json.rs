//! deadheat's own JSON. A scan of a large program has hundreds of megabytes of it, so findings are put in words beside each
//! other, so many at a time, and written as they come.

use crate::finding::Finding;
use crate::document::Report;
use rayon::prelude::*;
use serde::Serialize;
use std::borrow::Cow;
use std::io::{self, Write};

/// Findings that are put in words at a time.
const TOGETHER: usize = 4096;
/// Of these, those of one piece of text.
const PIECE: usize = 256;

/// What findings stand in.
#[derive(Serialize)]
struct Findings<'a> {
    findings: Vec<Cow<'a, Finding>>,
}

/// Writes a report.
pub(crate) fn write(report: &Report, to: &mut dyn Write) -> io::Result<()> {
    let around = Report {
        findings: vec![],
        program: report.program.clone(),
        stats: report.stats.clone(),
        notices: report.notices.clone(),
        version: report.version,
        tests: report.tests.clone(),
    };
    let around = serde_json::to_string_pretty(&around)? + "\n";
    let place = "\n  \"findings\": [";
    let Some((before, after)) = around.split_once(place).filter(|_| !report.findings.is_empty()) else {
        return to.write_all(around.as_bytes());
    };
    to.write_all(before.as_bytes())?;
    let mut separator = place;
    for together in report.findings.chunks(TOGETHER) {
        let pieces: Vec<serde_json::Result<String>> = together.par_chunks(PIECE).map(piece).collect();
        for piece in pieces {
            to.write_all(separator.as_bytes())?;
            to.write_all(piece?.as_bytes())?;
            separator = ",";
        }
    }
    to.write_all(b"\n  ")?;
    to.write_all(after.as_bytes())
}

/// Some findings as they stand in a report, without what stands around them.
fn piece(findings: &[Finding]) -> serde_json::Result<String> {
    let findings = findings.iter().map(counted).collect();
    let mut text = serde_json::to_string_pretty(&Findings { findings })?;
    text.truncate(text.len() - "\n  ]\n}".len());
    text.drain(.."{\n  \"findings\": [".len());
    Ok(text)
}

/// With its probability. One that nobody has tried has none, and is not copied for that.
fn counted(finding: &Finding) -> Cow<'_, Finding> {
    match (finding.share(), &finding.probability) {
        ((_, 0), None) => Cow::Borrowed(finding),
        _ => Cow::Owned(finding.clone().counted()),
    }
}
