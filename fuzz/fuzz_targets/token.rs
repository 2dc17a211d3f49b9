//! Replay tokens, and the plans in them.
#![no_main]

use deadheat_campaign::token::Token;
use deadheat_wire::{VERSION, plan, released};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let text = String::from_utf8_lossy(data);
    let _ = Token::decode(&text);
    let _ = Token::decode(&format!("dh1.{text}")).map(|token| token.plan());

    // Few mutations pass the checksum, so the bytes also go into a valid token, as a plan.
    for layout in [released::OLDEST, VERSION] {
        let token = Token {
            program: 1,
            input: 2,
            plan: [&plan::MAGIC[..], &[layout as u8], data].concat(),
            schedule_hash: 3,
        };
        assert_eq!(Token::decode(&token.encode()).unwrap(), token);
        if let Ok(plan) = token.plan() {
            assert_eq!(released::decode_plan(&plan.encode()), Ok(plan));
        }
    }
});
