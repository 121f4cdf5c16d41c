//! The bytes of a connection to a SASL listener: frames, request headers, ApiVersions,
//! SaslHandshake, and tokens that are raw or in SaslAuthenticate.

#![no_main]

use bytes::BytesMut;
use corelog_fuzz::{LISTENER, NOW_MS, Users, check_login};
use corelog_security::session::{Authenticator, Route};
use corelog_wire::api::{ApiKey, Message};
use corelog_wire::frame;
use corelog_wire::header::RequestHeader;
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::reader::Reader;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let mut authenticator = Authenticator::new(&LISTENER, None).expect("it needs no certificate");
    let (mut received, mut now_ms, mut has_failed) = (BytesMut::from(input), NOW_MS, false);
    while let Ok(Some(frame)) = frame::split(&mut received, 512 << 10) {
        now_ms += 2000;
        match authenticator.route(&frame, now_ms) {
            Route::Close(_) => return,
            _ if has_failed => panic!("a frame is taken after a failed login"),
            Route::Authenticate => {
                has_failed = authenticator.step(frame, &Users, now_ms).failure.is_some();
            }
            Route::Serve => {
                let _ = RequestHeader::decode_for_controller(&mut Reader::new(frame.clone()));
                let mut reader = Reader::new(frame);
                let Ok(header) = RequestHeader::decode(&mut reader) else { continue };
                if header.api == ApiKey::ApiVersions {
                    let _ = ApiVersionsRequest::decode(&mut reader, header.version);
                } else {
                    assert!(authenticator.principal().is_some(), "{} is served", header.api);
                }
            }
        }
        if let Some(principal) = authenticator.principal() {
            check_login(principal, input);
        }
    }
});
