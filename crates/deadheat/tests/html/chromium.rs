//! Headless Chromium, driven over a pipe with the DevTools protocol.

use crate::programs::Place;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

/// Chromium reads commands from descriptor 3 and answers on 4. Its sandbox does not start as root or in a container, and
/// it opens only the test's own page.
const START: &str = "exec chromium --headless --no-sandbox --disable-gpu --disable-background-networking \
    --disable-component-update --user-data-dir=\"$0\" --remote-debugging-pipe 3<&0 4>&1 </dev/null >/dev/null 2>&1";

pub struct Chromium {
    process: Child,
    answers: BufReader<ChildStdout>,
    session: Option<Value>,
    calls: u64,
    place: Place,
}

/// How a page is viewed.
#[derive(Clone, Copy, Debug)]
pub struct View {
    pub width: u32,
    pub dark: bool,
    pub scripts: bool,
}

impl Chromium {
    pub fn start(name: &str) -> Chromium {
        let place = Place::new(&format!("chromium-{name}"));
        let mut shell = Command::new("sh");
        shell.args(["-c", START]).arg(place.join("profile"));
        let mut process = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut chromium = Chromium {
            answers: BufReader::new(process.stdout.take().unwrap()),
            process,
            session: None,
            calls: 0,
            place,
        };
        let tab = chromium.call("Target.createTarget", json!({ "url": "about:blank" }));
        let attach = json!({ "targetId": tab["targetId"], "flatten": true });
        chromium.session = Some(chromium.call("Target.attachToTarget", attach)["sessionId"].take());
        chromium
    }

    fn call(&mut self, method: &str, parameters: Value) -> Value {
        self.calls += 1;
        let mut command = json!({ "id": self.calls, "method": method, "params": parameters });
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        let missing = "Chromium has ended, or is not installed (cargo xtask deps --browser)";
        let pipe = self.process.stdin.as_mut().unwrap();
        pipe.write_all(format!("{command}\0").as_bytes()).expect(missing);
        loop {
            let mut message = Vec::new();
            self.answers.read_until(0, &mut message).unwrap();
            message.pop().expect(missing);
            let mut message: Value = serde_json::from_slice(&message).unwrap();
            if message["id"] == self.calls {
                assert!(message["error"].is_null(), "{method}: {message}");
                return message["result"].take();
            }
        }
    }

    pub fn open(&mut self, page: &str, view: View) {
        let size = json!({ "width": view.width, "height": 800, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", size);
        let scheme = json!({ "name": "prefers-color-scheme", "value": if view.dark { "dark" } else { "light" } });
        self.call("Emulation.setEmulatedMedia", json!({ "features": [scheme] }));
        self.call(
            "Emulation.setScriptExecutionDisabled",
            json!({ "value": !view.scripts }),
        );
        let name = format!("{}.html", self.calls);
        let url = format!("file://{}", self.place.write(&name, page).display());
        self.call("Page.navigate", json!({ "url": url }));
        let is_loaded = format!("location.href.endsWith('/{name}') && document.readyState == 'complete'");
        while self.evaluate(&is_loaded) != true {}
    }

    /// This works with the page's scripts disabled too.
    pub fn evaluate(&mut self, expression: &str) -> Value {
        let mut answer = self.call(
            "Runtime.evaluate",
            json!({ "expression": expression, "returnByValue": true }),
        );
        assert!(answer["exceptionDetails"].is_null(), "{expression}: {answer}");
        answer["result"]["value"].take()
    }

    /// The text of each visible element that matches.
    pub fn visible(&mut self, selector: &str) -> Vec<String> {
        let texts = self.evaluate(&format!("{}.map(element => element.innerText)", shown(selector)));
        serde_json::from_value(texts).unwrap()
    }

    /// Clicks with the mouse on the first visible element that matches, so whatever covers it gets the click instead.
    pub fn click(&mut self, selector: &str) {
        let centre = self.evaluate(&format!(
            "{{ const element = {}[0]; element.scrollIntoView({{ block: 'nearest' }});
                const box = element.getBoundingClientRect(); [box.x + box.width / 2, box.y + box.height / 2] }}",
            shown(selector)
        ));
        for event in ["mousePressed", "mouseReleased"] {
            let click = json!({ "type": event, "x": centre[0], "y": centre[1], "button": "left", "clickCount": 1 });
            self.call("Input.dispatchMouseEvent", click);
        }
    }

    pub fn press_down_arrow(&mut self) {
        for event in ["rawKeyDown", "keyUp"] {
            let key = json!({ "type": event, "key": "ArrowDown", "windowsVirtualKeyCode": 40 });
            self.call("Input.dispatchKeyEvent", key);
        }
    }

    pub fn type_text(&mut self, text: &str) {
        self.call("Input.insertText", json!({ "text": text }));
    }
}

fn shown(selector: &str) -> String {
    let selector = Value::from(selector);
    format!("[...document.querySelectorAll({selector})].filter(element => element.checkVisibility())")
}

impl Drop for Chromium {
    /// Chromium ends when its pipe is closed, which `wait` does.
    fn drop(&mut self) {
        let _ = self.process.wait();
    }
}
