//! The colours of the terminal report.

use anstyle::{AnsiColor, Style};
use deadheat_model::Verdict;

pub const BOLD: Style = Style::new().bold();
pub const DIMMED: Style = Style::new().dimmed();
pub const LINE_NUMBER_STYLE: Style = AnsiColor::Blue.on_default().bold();
pub const SOURCE_MARK_STYLE: Style = AnsiColor::Red.on_default().bold();

pub fn colour(verdict: Verdict) -> Style {
    match verdict {
        Verdict::Harmful | Verdict::Real => AnsiColor::Red.on_default().bold(),
        Verdict::Timing => AnsiColor::Magenta.on_default(),
        Verdict::Suspected => AnsiColor::Cyan.on_default(),
    }
}

pub fn paint(style: Style, text: impl std::fmt::Display) -> String {
    format!("{style}{text}{style:#}")
}
