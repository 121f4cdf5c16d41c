//! Logins, cancelled calls, and things that are no broker.

use std::time::Duration;

use corelog_security::endpoint::{ClientSecurity, EndpointSettings};
use corelog_security::properties::Properties;
use corelog_security::protocol::SecurityProtocol;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::MetadataRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UnixStream};

use super::mock::{Act, Mock, OPTIONS, caller};
use crate::nonblocking::{Connection, Connector, Direct, Identity};
use crate::{ClientError, Options};

async fn listen(mock: &Mock) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (address, mock) = (listener.local_addr().expect("bound").to_string(), mock.clone());
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            mock.accept(socket, 1, &Identity::Node);
        }
    });
    address
}

fn with_login() -> Options {
    let mut properties = Properties::default();
    properties.set("sasl.mechanism", "PLAIN".to_owned());
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    properties.set("sasl.jaas.config", format!(r#"{module} required username="u" password="p";"#));
    let protocol = SecurityProtocol::SaslPlaintext;
    let settings = EndpointSettings { listener: String::new(), protocol, properties };
    OPTIONS.secured(&ClientSecurity::load(&settings).expect("valid"))
}

#[tokio::test]
async fn a_session_is_renewed_before_the_request_and_a_refusal_is_final() {
    use ApiKey::{ApiVersions, Metadata, SaslAuthenticate, SaslHandshake};
    let mock = Mock::new(&[1]);
    let address = listen(&mock).await;
    let mut connection = Connection::open(&address, with_login()).await.expect("logged in");
    connection.call(&MetadataRequest::default()).await.expect("answered");
    let asked = Vec::from_iter(mock.state().requests.iter().map(|(_, api)| *api));
    let login = [SaslHandshake, SaslAuthenticate];
    assert_eq!(asked, [&[ApiVersions][..], &login, &login, &[Metadata]].concat());

    mock.script(SaslAuthenticate, Act::Refuse(ErrorCode::SaslAuthenticationFailed));
    let error = connection.call(&MetadataRequest::default()).await.expect_err("refused");
    assert!(error.is_security_failure() && connection.is_broken(), "{error}");
    assert_eq!(mock.count(Metadata), 1);
}

#[tokio::test]
async fn a_call_that_is_cancelled_or_times_out_breaks_the_connection() {
    for is_cancelled in [true, false] {
        let mock = Mock::new(&[1]);
        let mut connection = mock.connect(None, &Identity::Node).await.expect("connected");
        let request = MetadataRequest::default();
        mock.script(ApiKey::Metadata, Act::Hold);
        if is_cancelled {
            tokio::select! {
                _ = connection.call(&request) => panic!("the response is held"),
                () = mock.await_count(ApiKey::Metadata, 1) => {}
            }
        } else {
            connection.set_timeout(Duration::from_millis(10));
            let error = connection.call(&request).await.expect_err("the response is held");
            assert!(matches!(error, ClientError::Silent { .. }), "{error}");
        }
        mock.gate.add_permits(1);
        assert!(connection.is_broken());
        connection.call(&request).await.expect_err("the old response is not taken for the new");
    }
}

#[tokio::test]
async fn other_protocols_are_recognised() {
    for (answer, words) in [
        (&b"HTTP/1.1 400 Bad Request\r\n\r\n"[..], "does not speak Kafka's protocol: a frame"),
        (&[0, 0, 0, 4, 0, 0, 0, 7], "correlation id Some(7) instead of 0"),
        (&[0, 0, 0, 4, 0, 0, 0, 0], "does not speak Kafka's protocol"),
        (&[0, 0, 0, 9, 0], "closed the connection on ApiVersions"),
    ] {
        let (near, mut far) = UnixStream::pair().expect("a pair");
        tokio::spawn(async move {
            far.read_u32().await.expect("a request");
            far.write_all(answer).await.expect("a reader");
        });
        let error = Connection::over(near, OPTIONS).await.expect_err("not Kafka").to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[tokio::test]
async fn a_direct_connector_never_lends_its_credentials_to_a_caller() {
    let mock = Mock::new(&[1]);
    let direct = Direct { bootstrap: listen(&mock).await, options: OPTIONS };
    let error = direct.connect(None, &caller("User:alice")).await.expect_err("refused");
    assert!(matches!(error, ClientError::Caller { .. }), "{error}");
    direct.connect(None, &Identity::Node).await.expect("connected");
    assert_eq!(mock.state().opened.len(), 1);
}
