//! Redirects and proxies. Only mocks on loopback get requests; other URLs are only parsed.

use std::io::copy;
use std::net::{Shutdown, TcpStream};
use std::sync::mpsc;

use ureq::http::Uri;

use super::*;
use crate::sasl::oauth::proxy::Proxy;

/// Settings from words of the form `NAME=VALUE`, without `sasl.oauthbearer.`.
fn short(words: &str, module: &str) -> Settings {
    let mut all = settings(&[("sasl.jaas.config", &format!("{MODULE} {module};"))]);
    for (name, value) in words.split(' ').filter_map(|word| word.split_once('=')) {
        all.properties.set(format!("sasl.oauthbearer.{name}"), value);
    }
    all
}

/// A provider's TLS, and the options of a client's login module.
fn secured(directory: &Directory) -> (Arc<rustls::ServerConfig>, String) {
    let authority = Authority::new("idp");
    let keystore = directory.write("key", authority.issue("idp", &["127.0.0.1"]).keystore());
    let properties = [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", &keystore)];
    let trust = directory.write("trust", authority.certificate());
    let module = "clientId=a clientSecret=b ssl.truststore.type=PEM ssl.truststore.location";
    let tls = TlsServer::new(&properties.into_iter().collect()).unwrap();
    (tls.config(), format!("{module}='{trust}'"))
}

/// The results of a request for keys and of one for a token. `prepare` runs before each.
fn outcomes(url: &str, words: &str, module: &str, prepare: impl Fn()) -> [String; 2] {
    let settings = short(&format!("token.endpoint.url={url} {words}"), module);
    prepare();
    let keys = Location::new("url", url, &settings).unwrap().get().map(|body| (*body).clone());
    prepare();
    let token = TokenSource::new(&settings).unwrap().token(&|| 0);
    [keys, token.map(|token| token.expose().to_owned())].map(|it| it.unwrap_or_else(|why| why))
}

fn serving(tls: Option<Arc<rustls::ServerConfig>>) -> (Provider, String) {
    let (provider, url) = Provider::start(tls);
    provider.answer("200 OK", r#"{"access_token": "served"}"#);
    (provider, url)
}

#[test]
fn redirects_keep_tls_and_take_no_secret_to_another_server() {
    let directory = Directory::new();
    let (tls, module) = secured(&directory);
    let [(first, url), (second, other), (plain, plain_url), (_, untrusted)] =
        [Some(tls.clone()), Some(tls), None, Some(secured(&Directory::new()).0)].map(serving);
    // The redirect; the outcomes for keys and for a token; the last request to the first server.
    for (status, target, expected, request) in [
        (301, "/new", ["served"; 2], "GET /new "),
        (303, "new?a", ["served"; 2], "GET /new?a "),
        (307, "/new", ["served"; 2], "POST /new "),
        (308, "/new", ["served"; 2], "POST /new "),
        (305, "/new", ["status is 305"; 2], "POST /path "),
        (302, &other, ["served", "client secret"], "POST /path "),
        (307, &untrusted, ["after a redirect", "client secret"], "POST /path "),
        (307, &plain_url, ["changes the scheme"; 2], "POST /path "),
    ] {
        let head =
            format!("HTTP/1.1 {status} M\r\nlocation: {target}\r\ncontent-length: 0\r\n\r\n");
        let redirect = || *first.redirect.lock().unwrap() = Some(head.clone());
        let found = outcomes(&url, "", &module, redirect);
        assert!(found.iter().zip(expected).all(|(it, words)| it.contains(words)), "{found:?}");
        let last = first.requests.lock().unwrap().pop().unwrap();
        assert!(last.starts_with(request) && last.contains("Basic"), "{last}");
        assert_eq!(last.contains("grant_type"), request.starts_with("POST"));
    }
    assert_eq!((second.count(), plain.count()), (1, 0));
    plain.answer("302 Found\r\nlocation: /path", "");
    let found = outcomes(&plain_url, "", &module, || ());
    assert!(found.iter().all(|why| why.contains("more than 20 redirects")), "{found:?}");
}

#[test]
fn http_leaves_the_machine_only_for_a_listed_url() {
    let (local, remote) = ("http://localhost/a/b/c?q", "http://idp.invalid:8080/keys");
    let new = |url: &str, listed: &str| {
        Location::new("url", url, &short(&format!("allowed.urls={listed}"), ""))
    };
    for (url, listed) in [(remote, ""), (remote, local), (local, remote), ("file:k", remote)] {
        let error = new(url, listed).err().expect(url);
        assert!(error.remedy.contains("sasl.oauthbearer.allowed.urls"), "{error}");
    }
    assert!(new(remote, &format!("{local},{remote}")).is_ok());
    for (listed, target, expected) in [
        ("", "d", Some("http://localhost/a/b/d")),
        ("", "?r=a:b", Some("http://localhost/a/b/c?r=a:b")),
        ("", "./../d/#e", Some("http://localhost/a/d/")),
        ("", "../../../d", Some("http://localhost/d")),
        ("", "//[::1]:1/d", Some("http://[::1]:1/d")),
        ("", "//user@localhost/", None),
        ("", remote, None),
        (local, remote, Some(remote)),
    ] {
        let Ok(Location::Http(endpoint)) = new(local, listed) else { panic!("{listed}") };
        let next = endpoint.redirect(&local.parse().unwrap(), target, false);
        assert_eq!(next.ok().map(|url| url.to_string()).as_deref(), expected, "{target}");
    }
}

#[test]
fn the_proxy_is_chosen_as_by_java() {
    let (http, https) = ("http://a.IDP.invalid/", "https://a.idp.invalid/");
    for (words, url, expected) in [
        ("http.proxy.host=p", http, "p:80"),
        ("http.proxy.host=p", https, "direct"),
        ("https.proxy.host=p proxy.host=q", https, "p:443"),
        ("https.proxy.host=::1 proxy.port=1", https, "[::1]:1"),
        ("https.proxy.host= proxy.host=q socks.proxy.host=s", https, "q:443"),
        ("socks.proxy.host=s proxy.port=1", https, "s:1080"),
        ("proxy.host=p non.proxy.hosts=x|*.idp.INVALID", http, "direct"),
        ("proxy.host=p non.proxy.hosts=a.*", https, "direct"),
        ("proxy.host=p non.proxy.hosts=idp.invalid", http, "p:80"),
        ("proxy.host=p non.proxy.hosts=x", "http://127.0.0.2/", "direct"),
        ("proxy.host=p", "http://[::1]/", "direct"),
        ("proxy.host=p non.proxy.hosts=", "http://localhost/", "p:80"),
        ("proxy.host=http://p", http, "sasl.oauthbearer.proxy.host"),
        ("proxy.host=u:secret@p", http, "sasl.oauthbearer.proxy.host"),
        ("proxy.host=p proxy.port=65536", http, "sasl.oauthbearer.proxy.port"),
    ] {
        let url: Uri = url.parse().unwrap();
        let found = match Proxy::of(&short(words, "").properties, &url) {
            Ok(Some(proxy)) if proxy.serves(&url) => proxy.address.authority().unwrap().to_string(),
            Ok(_) => "direct".to_owned(),
            Err(error) => error.setting,
        };
        assert_eq!(found, expected, "{words}");
    }
}

/// A proxy that expects and answers these messages, and then relays to a port on loopback. Returns
/// its own port, and a message for each tunnel.
fn tunnel(script: Vec<(Vec<u8>, &'static [u8])>, to: u16) -> (u16, mpsc::Receiver<()>) {
    let (socket, (opened, tunnels)) = (TcpListener::bind("127.0.0.1:0").unwrap(), mpsc::channel());
    let port = socket.local_addr().unwrap().port();
    thread::spawn(move || {
        for mut client in socket.incoming().flatten() {
            for (expected, reply) in &script {
                let mut request = vec![0; expected.len()];
                client.read_exact(&mut request).unwrap();
                assert_eq!(request, *expected);
                client.write_all(reply).unwrap();
            }
            opened.send(()).ok();
            let server = TcpStream::connect(("127.0.0.1", to)).unwrap();
            thread::scope(|scope| {
                scope.spawn(|| copy(&mut &server, &mut &client));
                copy(&mut &client, &mut &server).ok();
                server.shutdown(Shutdown::Both).ok();
            });
        }
    });
    (port, tunnels)
}

#[test]
fn keys_and_tokens_come_through_a_proxy() {
    let directory = Directory::new();
    let (tls, module) = secured(&directory);
    let port_of = |url: &str| url.parse::<Uri>().unwrap().port_u16().unwrap();
    let through = |url: &str, kind: &str, port: u16| {
        let words =
            format!("{kind}.proxy.host=127.0.0.1 {kind}.proxy.port={port} non.proxy.hosts=");
        outcomes(url, &words, &module, || ())
    };
    let [(_, url), (origin, plain), (proxy, proxy_url)] = [Some(tls), None, None].map(serving);
    assert!(through(&plain, "http", port_of(&proxy_url)).iter().all(|it| it.contains("served")));
    let last = proxy.requests.lock().unwrap().pop().unwrap();
    assert!(last.starts_with(&format!("POST {plain} HTTP/1.1")) && origin.count() == 0, "{last}");

    let to = port_of(&url);
    let connect = format!("CONNECT 127.0.0.1:{to} HTTP/1.1\r\nHost: 127.0.0.1:{to}\r\n\r\n");
    let connect = |reply: &'static [u8]| vec![(connect.clone().into_bytes(), reply)];
    let request = [&b"\x05\x01\0\x03\x09127.0.0.1"[..], &to.to_be_bytes()[..]].concat();
    let socks =
        |reply: &'static [u8]| vec![(vec![5, 1, 0], &b"\x05\0"[..]), (request.clone(), reply)];
    for (kind, script, expected) in [
        ("https", connect(b"HTTP/1.0 200 OK\r\nVia: p\r\n\r\n"), "served"),
        ("https", connect(b"HTTP/1.1 407 Who\r\n\r\n"), "407 Who"),
        ("socks", socks(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]), "served"),
        ("socks", socks(&[5, 2, 0, 1]), "through the proxy 127.0.0.1"),
    ] {
        let (port, tunnels) = tunnel(script, to);
        for outcome in through(&url, kind, port) {
            assert!(outcome.contains(expected), "{kind}: {outcome}");
            tunnels.recv_timeout(Duration::from_secs(120)).expect(kind);
        }
    }
}
