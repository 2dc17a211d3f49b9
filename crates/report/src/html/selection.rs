//! An input selection as an HTML page: the growth curve, what each input adds, and the functions that detection covers.

use crate::selection::{FunctionName, SelectedInput, SelectionReport};
use askama::Template;

/// The left edge of the coverage chart's plot area, in SVG units. The next constants give the rest of the area; the axes are in the
/// template.
const PLOT_LEFT: f64 = 64.0;
const PLOT_TOP: f64 = 10.0;
const PLOT_WIDTH: f64 = 640.0;
const PLOT_HEIGHT: f64 = 200.0;
/// With more inputs than this, the chart of coverage growth shows only its curve, without a dot for each input.
const MAX_PLOT_DOTS: usize = 100;

#[derive(Template)]
#[template(path = "selection.html")]
struct InputSelectionPage<'a> {
    report: &'a SelectionReport,
    /// The number of concurrent function pairs that the first 0, 1, 2, … inputs cover together.
    growth: Vec<u64>,
}

/// Renders an input selection as an HTML page.
pub fn render_selection_page(report: &SelectionReport) -> String {
    let growth = std::iter::once(0).chain(report.growth.iter().copied()).collect();
    super::render(&InputSelectionPage { report, growth })
}

impl InputSelectionPage<'_> {
    fn y_axis_max(&self) -> u64 {
        self.growth.iter().copied().max().unwrap_or(0).max(1)
    }

    fn curve_points(&self) -> Vec<(String, String)> {
        let (last, top) = ((self.growth.len() - 1).max(1) as f64, self.y_axis_max() as f64);
        let point = |(index, pairs): (usize, &u64)| {
            let (x, y) = (
                PLOT_LEFT + PLOT_WIDTH * index as f64 / last,
                PLOT_TOP + PLOT_HEIGHT * (1.0 - *pairs as f64 / top),
            );
            (format!("{x:.1}"), format!("{y:.1}"))
        };
        self.growth.iter().enumerate().map(point).collect()
    }

    fn plot_points_with_inputs(&self) -> Vec<((String, String), &SelectedInput)> {
        let dots = self.curve_points().into_iter().skip(1).zip(&self.report.inputs);
        dots.filter(|_| self.report.growth.len() <= MAX_PLOT_DOTS).collect()
    }

    /// The page's collapsible lists, each as a title and its items.
    fn collapsible_lists(&self) -> Vec<(String, Vec<String>)> {
        let report = self.report;
        let mut lists: Vec<(String, Vec<String>)> = Vec::new();
        for input in report.inputs.iter().filter(|input| input.chosen.is_some()) {
            let functions = input.watched.iter().filter_map(|f| report.functions.get(*f as usize));
            let title = format!("{}: functions that detection covers", input.id);
            lists.push((title, functions.map(name_with_location).collect()));
        }
        let unmeasured = report.unmeasured.functions.iter().map(|function| function.told());
        lists.push(("Functions that need no measuring".into(), unmeasured.collect()));
        if let Some(difference) = &report.against {
            for (title, pairs) in [
                ("Pairs that the earlier selection does not have", &difference.new),
                ("Pairs that only the earlier selection has", &difference.gone),
            ] {
                let pairs = pairs
                    .iter()
                    .map(|(a, b)| format!("{} | {}", name_with_location(a), name_with_location(b)));
                lists.push((title.into(), pairs.collect()));
            }
        }
        lists.retain(|(_, items)| !items.is_empty());
        lists
    }
}

fn name_with_location(function: &FunctionName) -> String {
    match function.line {
        0 => function.name.clone(),
        line => format!("{} ({}:{line})", function.name, function.file),
    }
}

impl SelectionReport {
    /// Renders this input selection as an HTML page.
    pub fn html(&self) -> String {
        render_selection_page(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::selection::Unmeasured;

    #[test]
    fn the_page_has_the_curve_and_hides_nothing() {
        let input = |id: &str, pairs, new, chosen| SelectedInput {
            id: id.into(),
            pairs,
            new,
            chosen,
            measured: true,
            args: vec!["<a>".into()],
            ..SelectedInput::default()
        };
        let mut report = SelectionReport {
            inputs: vec![input("i1", 4, 4, Some(1)), input("i2", 3, 0, None)],
            growth: vec![4, 4],
            notices: vec!["a & b".into()],
            ..SelectionReport::default()
        };
        report.unmeasured.functions.push(Unmeasured {
            function: FunctionName {
                name: "daxpy".into(),
                ..FunctionName::default()
            },
            reason: "inherits".into(),
            from: vec![FunctionName {
                name: "lu0".into(),
                ..FunctionName::default()
            }],
        });
        let page = render_selection_page(&report);
        assert!(page.contains("points=\"64.0,210.0 384.0,10.0 704.0,10.0\""), "{page}");
        assert_eq!(page.matches("<circle").count(), 2);
        assert!(
            page.contains("&#60;a&#62;") && page.contains("a &#38; b") && !page.contains("<a>"),
            "{page}"
        );
        assert!(page.contains("<li>daxpy: as lu0</li>"), "{page}");
        // None at all is a page too.
        assert!(render_selection_page(&SelectionReport::default()).contains("0 pairs of 0 inputs"));
    }
}
