//! The tokens of PLAIN, SCRAM and OAUTHBEARER. The first byte chooses the mechanism, 0xff separates
//! tokens, and `NONCE` stands for the nonce of the server's challenge.

#![no_main]

use corelog_fuzz::{LISTENER, NOW_MS, Users, check_login};
use corelog_security::sasl::ServerStep;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let Some((choice, tokens)) = input.split_first() else { return };
    let server = LISTENER.sasl.as_ref().expect("the listener has SASL");
    let mechanism = server.mechanisms()[usize::from(*choice) % server.mechanisms().len()];
    let mut exchange = server.begin(mechanism).expect("it is enabled");
    let mut nonce = String::new();
    for token in tokens.split(|byte| *byte == 0xff) {
        let with_nonce = str::from_utf8(token).map(|text| text.replacen("NONCE", &nonce, 1));
        let token = match &with_nonce {
            Ok(text) if !nonce.is_empty() => text.as_bytes(),
            _ => token,
        };
        match exchange.step(token, &Users, NOW_MS) {
            Ok(ServerStep::Challenge(challenge)) => {
                let challenge = String::from_utf8(challenge).expect("a challenge is text");
                let first = challenge.split(',').next().and_then(|field| field.strip_prefix("r="));
                nonce = first.unwrap_or_default().to_owned();
            }
            Ok(ServerStep::Done { principal, .. }) => check_login(&principal, input),
            Err(error) => {
                assert!(!error.for_log.contains(char::is_control), "{error:?} is not escaped");
            }
        }
    }
});
