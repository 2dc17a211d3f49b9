//! Durations as a user writes them: `500ms`, `1m30s`, `5 minutes`, or `90` for seconds.

use std::time::Duration;

/// Longer durations mean the same, and a clock could overflow when they are added to it.
const LONGEST: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Reads a duration.
pub fn parse(text: &str) -> Result<Duration, String> {
    // To humantime, `5M` would be five months.
    let words = text.trim().to_ascii_lowercase();
    let duration = with_one_unit(&words).or_else(|| humantime::parse_duration(&words).ok());
    let duration = duration.map(|duration| duration.min(LONGEST));
    duration.ok_or_else(|| format!("`{text}` is not a duration; write for example 500ms, 8s, 1m30s"))
}

/// A decimal number with a short unit or none. humantime refuses some of these, such as `90` and `.5s`.
fn with_one_unit(text: &str) -> Option<Duration> {
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number: f64 = text.strip_suffix(unit)?.parse().ok()?;
    let seconds = match unit.trim() {
        "ms" => number / 1000.0,
        "s" | "" => number,
        "m" | "min" => number * 60.0,
        "h" => number * 3600.0,
        _ => return None,
    };
    Duration::try_from_secs_f64(seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_count() {
        for (texts, milliseconds) in [
            (&["500ms", ".5s", "0.5", "500 millis"][..], 500),
            (&["90", " 90 ", "90.s", "1m30s", "1m 30s", "1.5min", "90 seconds"], 90_000),
            (&["5m", "5 minutes", "5M", "5 Min"], 300_000),
            (&["1.5h", "1.5 hours", "1h30m", "1 hour 30 minutes"], 5_400_000),
            (&["0", "0s"], 0),
        ] {
            for text in texts {
                assert_eq!(parse(text), Ok(Duration::from_millis(milliseconds)), "{text}");
            }
        }
        assert_eq!(parse("18000000000000000000"), Ok(LONGEST));
        for wrong in ["", "s", "8 parsecs", "-1s", "-1", "1e400s", "inf", "1m30", "1:30"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
