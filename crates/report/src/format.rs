//! The formats of a report, by name.

pub use crate::options::{Options, Provenance};
use crate::document::Report;
use crate::{brief, github, html, json, junit, markdown, sarif, terminal};
use std::io::{self, Write};
use std::str::FromStr;

/// A format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Text for a person.
    #[default]
    Human,
    /// deadheat's own JSON.
    Json,
    /// SARIF 2.1.0, for code hosts and editors.
    Sarif,
    /// JUnit XML, for CI systems.
    Junit,
    /// One self-contained page.
    Html,
    /// Short JSON, with less than 2 KB for each finding.
    Brief,
    /// The annotations of GitHub Actions.
    Github,
    /// A summary for a CI job.
    Markdown,
}

impl FromStr for Format {
    type Err = String;

    fn from_str(name: &str) -> Result<Format, String> {
        match name {
            "human" => Ok(Format::Human),
            "json" => Ok(Format::Json),
            "sarif" => Ok(Format::Sarif),
            "junit" => Ok(Format::Junit),
            "html" => Ok(Format::Html),
            "brief" => Ok(Format::Brief),
            "github" => Ok(Format::Github),
            "markdown" => Ok(Format::Markdown),
            other => Err(format!(
                "unknown format `{other}`; formats are human, json, sarif, junit, html, brief, github, markdown"
            )),
        }
    }
}

/// Writes the report in a format. Text has colours as ANSI sequences; strip them where there is no terminal.
pub fn write(report: &Report, format: Format, options: &Options) -> String {
    match format {
        Format::Human => terminal::text(report, options),
        Format::Json => {
            let mut text = Vec::new();
            // Nothing fails where it is written to memory.
            let _ = json::write(report, &mut text);
            String::from_utf8(text).unwrap_or_default()
        }
        Format::Sarif => sarif::text(report, options.trouble.as_ref()),
        Format::Junit => junit::text(report, options),
        Format::Html => html::text(report, options),
        Format::Brief => brief::text(report, options),
        Format::Github => github::text(report, options),
        Format::Markdown => markdown::text(report, options),
    }
}

/// Writes the report in a format, as it comes.
///
/// # Errors
/// If it cannot be written.
pub fn write_to(report: &Report, format: Format, options: &Options, to: &mut dyn Write) -> io::Result<()> {
    match format {
        Format::Json => json::write(report, to),
        format => to.write_all(write(report, format, options).as_bytes()),
    }
}
