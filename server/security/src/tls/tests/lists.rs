//! The files and reloads of revocation lists. `chains` has the verdicts on paths.

use openssl::x509::X509Crl;

use super::*;

#[test]
fn lists_are_read_as_people_save_them_or_refused() {
    let (authority, files, now) = (Authority::new("ca"), Files::new("lists"), SystemTime::now());
    let own = authority.issue("node", &["localhost"]);
    let [list, expired] =
        [now + DAY, now - DAY].map(|at| authority.revoke(&[&own.certificate], at));
    let der = X509Crl::from_pem(list.as_bytes()).and_then(|list| list.to_der()).expect("valid");
    let empty = authority.revoke(&[], now + DAY);
    let rows: [(Vec<u8>, &str, &str); 12] = [
        (format!("{empty}{list}").into(), "false", "is revoked"),
        (format!("{list}{empty}").into(), "false", "is revoked"),
        (der.clone(), "false", "is revoked"),
        (format!("\u{feff}{}", list.replace('\n', "\r\n")).into(), "false", "is revoked"),
        (expired.into(), "true", "is revoked"),
        (authority.revoke(&[], now - DAY).into(), "true", "ok "),
        (authority.revoke(&[], now - DAY).into(), "false", "expired revocation list"),
        (Authority::new("ca").revoke(&[], now + DAY).into(), "true", "by no revocation list"),
        (der.repeat(2), "false", "one list as DER"),
        (list[..list.len() - 40].into(), "false", "has no END line"),
        (authority.certificate().into(), "false", "has no revocation list"),
        (Vec::new(), "false", "has no revocation list"),
    ];
    let (plain, mut judge) = (inline(&own, &authority), inline(&own, &authority));
    judge.set("ssl.crl.required", "true");
    let check = |judge: &Properties, expected: &str| {
        for outcome in [outcome(judge, &plain), outcome(&plain, judge)] {
            assert!(outcome.contains(expected), "{expected}: {outcome}");
        }
    };
    check(&judge, "ssl.crl.required: revocation checks are asked for");
    for (bytes, allows_expired, expected) in rows {
        judge.set("ssl.crl.location", files.write("crl", bytes));
        judge.set("ssl.crl.allow.expired", allows_expired);
        check(&judge, expected);
    }
}

#[test]
fn a_reloaded_list_reaches_open_connections_and_resumable_sessions() {
    let (authority, files, now) = (Authority::new("ca"), Files::new("reload"), SystemTime::now());
    let [own, other] = [(); 2].map(|()| authority.issue("node", &["localhost"]));
    let node = |key: &Issued, revoked: &Issued, until| {
        let mut properties = inline(key, &authority);
        let list = authority.revoke(&[&revoked.certificate], until);
        properties.set("ssl.crl.location", files.write("crl", list));
        properties
    };
    let first = node(&own, &other, now + DAY);
    let server = TlsServer::new(&first).expect("valid");
    let client = TlsClient::new(&first).expect("valid");
    let mut resuming = client.config();
    Arc::make_mut(&mut resuming).resumption = rustls::client::Resumption::default();
    let connect = || shake_with(&server, resuming.clone(), "localhost");
    let (open, again) = (connect().expect("valid"), connect().expect("valid"));
    assert_eq!(again.handshake_kind(), Some(HandshakeKind::Full));
    assert!(server.expiries().iter().any(|one| one.store == "crl" && one.subject == "CN=ca"));
    let chain = open.peer_certificates();
    let mut watches = [server.watch(chain), client.watch(chain)];
    // A node takes neither a revoked renewal, nor a list that would cut it off from all others.
    assert!(client.reload(&node(&other, &other, now + DAY)).is_err());
    let expired = node(&own, &other, now - DAY);
    assert!(client.reload(&expired).is_err());
    assert_eq!(server.reload(&expired), Ok(true));
    assert!(connect().is_err() && watches.iter_mut().all(|watch| watch.check().is_ok()));
    let revoked = node(&own, &own, now + DAY);
    assert_eq!([server.reload(&revoked), client.reload(&revoked)], [Ok(true), Ok(true)]);
    assert!(connect().expect_err("revoked").contains("is revoked"));
    // The last is for a handshake that has spanned the reload.
    for mut watch in watches.into_iter().chain([server.watch(chain)]) {
        assert!(watch.check().expect_err("revoked").contains("is revoked"));
    }
    assert!(client.check_own_certificate().is_err());
}
