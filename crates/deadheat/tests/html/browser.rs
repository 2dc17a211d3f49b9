//! What the page does in a browser. `make test-full` runs these.

use super::chromium::{Chromium, View};
use super::{ATOMICITY, odd_suite, page, suite};

const PHONE: View = View {
    width: 400,
    dark: true,
    scripts: false,
};
const DESKTOP: View = View {
    width: 1200,
    dark: false,
    scripts: true,
};
const UNFOLD: &str = "for (const details of document.querySelectorAll('details')) details.open = true";

/// The least WCAG contrast ratio of any visible text against its background.
const LEAST_CONTRAST: &str = "{
    const canvas = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
    const luminance = colour => {
        canvas.fillStyle = colour;
        canvas.fillRect(0, 0, 1, 1);
        const linear = v => v <= 10 ? v / 3294 : ((v / 255 + 0.055) / 1.055) ** 2.4;
        const [r, g, b] = [...canvas.getImageData(0, 0, 1, 1).data].map(linear);
        return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
    };
    const background = element => {
        const colour = getComputedStyle(element).backgroundColor;
        return colour == 'rgba(0, 0, 0, 0)' ? background(element.parentElement) : colour;
    };
    const hasText = element => [...element.childNodes].some(node => node.nodeType == 3 && node.data.trim());
    Math.min(...[...document.querySelectorAll('main *')].filter(e => e.checkVisibility() && hasText(e)).map(element => {
        const ratio = luminance(getComputedStyle(element).color) / luminance(background(element));
        return Math.max(ratio, 1 / ratio);
    }))
}";

fn choose(chromium: &mut Chromium, option: &str) {
    chromium.evaluate(&format!(
        "[...document.querySelectorAll('option')].find(option => option.text.startsWith('{option}')).selected = true"
    ));
}

#[test]
#[ignore = "needs Chromium"]
fn the_page_fits_its_window_and_is_legible_in_both_schemes() {
    let mut chromium = Chromium::start("layout");
    for report in [suite(), odd_suite()] {
        for view in [PHONE, DESKTOP] {
            chromium.open(&page(&report), view);
            chromium.evaluate(UNFOLD);
            let fits = "document.documentElement.scrollWidth <= document.documentElement.clientWidth";
            assert_eq!(chromium.evaluate(fits), true, "{view:?}");
            let is_dark = "getComputedStyle(document.body).backgroundColor.match(/\\d+/)[0] < 64";
            assert_eq!(chromium.evaluate(is_dark), view.dark);
            let contrast = chromium.evaluate(LEAST_CONTRAST).as_f64().unwrap();
            assert!(contrast >= 4.5, "{view:?}: {contrast}");
            let beside =
                "[...document.querySelectorAll('.sides')].map(s => s.children[0].offsetTop == s.children[1].offsetTop)";
            assert_eq!(
                chromium.evaluate(beside),
                serde_json::json!([true, true, true]),
                "{view:?}"
            );
            assert_eq!(chromium.evaluate("document.querySelectorAll('odd').length"), 0);
        }
    }
}

#[test]
#[ignore = "needs Chromium"]
fn the_timeline_steps_by_mouse_and_keyboard() {
    let mut chromium = Chromium::start("timeline");
    let shows = |chromium: &mut Chromium, step: &str, line: &str| {
        let panels = chromium.visible(".panel");
        assert!(panels.len() == 1 && panels[0].contains(step), "{panels:?}");
        let marked = chromium.visible(".panel .line.marked");
        assert!(marked[0].contains(line), "{marked:?}");
    };
    for view in [PHONE, DESKTOP] {
        chromium.open(&page(&ATOMICITY), view);
        shows(&mut chromium, "decisive", "// GAP");
        chromium.click(".step");
        shows(&mut chromium, "Step 1", "// FIRST LOCK");
        chromium.press_down_arrow();
        shows(&mut chromium, "Step 2", "// FIRST UNLOCK");
        chromium.click("nav > :last-child");
        shows(&mut chromium, "Step 3", "// GAP");
        chromium.click("nav > :first-child");
        shows(&mut chromium, "Step 2", "// FIRST UNLOCK");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn filters_and_links_work_without_scripts() {
    let mut chromium = Chromium::start("filters");
    chromium.open(&page(&suite()), PHONE);
    assert!(chromium.visible("input[type=search]").is_empty());
    assert_eq!(chromium.visible("summary .id").len(), 3);
    choose(&mut chromium, "deadlock");
    assert_eq!(chromium.visible("summary .id"), ["F3"]);
    assert_eq!(chromium.visible(".tests .name").len(), 6);
    chromium.click("a[href='#F1']");
    assert_eq!(
        chromium.visible("#F1").len(),
        1,
        "a link shows a finding that is filtered out"
    );
    choose(&mut chromium, "numbers");
    assert_eq!(chromium.visible(".tests .name"), ["sorts", "adds"]);
    choose(&mut chromium, "passed");
    assert_eq!(chromium.visible(".tests .name"), ["adds"]);
}

#[test]
#[ignore = "needs Chromium"]
fn the_script_adds_a_search() {
    let mut chromium = Chromium::start("search");
    chromium.open(&page(&suite()), DESKTOP);
    chromium.click("input[type=search]");
    chromium.type_text("BACKWARD");
    assert_eq!(chromium.visible("summary .id"), ["F3"]);
    assert_eq!(chromium.visible("output")[0], "1 of 3");
}
