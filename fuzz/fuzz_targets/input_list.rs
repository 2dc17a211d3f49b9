//! Input lists and program lists, in every encoding.
#![no_main]

use deadheat_campaign::input::shell_word;
use deadheat_campaign::inputs::list;
use deadheat_campaign::report::text_file;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Ok(text) = text_file::decode(data.to_vec()) else {
        return;
    };
    assert!(!text.contains(['\r', '\0']));
    for line in list::parse(&text).unwrap_or_default() {
        let quoted: Vec<_> = line.arguments.iter().map(|word| shell_word(word.as_bytes())).collect();
        let again = list::parse(&format!("program {}", quoted.join(" "))).unwrap();
        assert_eq!(again[0].arguments[1..], line.arguments);
    }
});
