//! The widest requests from a user without rights, on a broker with an authorizer. The bystander
//! uses the listener without a login, whose principal is a super user.

use std::fmt::{self, Write};
use std::fs;
use std::net::SocketAddr;
use std::time::Instant;

use bytes::Bytes;
use corelog_live::addresses::free_address;
use corelog_live::calls;
use corelog_live::client::Client;
use corelog_live::report::{NotPassed, Outcome, Report};
use corelog_wire::api::{ApiKey, EachApi, Request, each_api};
use corelog_wire::header::decode_response;
use corelog_wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use corelog_wire::messages::sasl_handshake::SaslHandshakeRequest;

use crate::Options;
use crate::heavy::{PATIENCE, USUAL, send_widest};
use crate::site::Site;

const GROUP: &str = "authorized/";
/// Without `--long`: a denial of each partition, of each topic, and of the whole request.
const FEW: [ApiKey; 3] = [ApiKey::Produce, ApiKey::Metadata, ApiKey::CreateAcls];
/// APIs whose responses need not have a denial.
const UNDENIED: &[ApiKey] = &[
    // They need no right.
    ApiKey::ApiVersions,
    ApiKey::SaslHandshake,
    ApiKey::SaslAuthenticate,
    ApiKey::GetTelemetrySubscriptions,
    ApiKey::PushTelemetry,
    ApiKey::RenewDelegationToken,
    ApiKey::ExpireDelegationToken,
    // They omit what the user may not describe.
    ApiKey::ListGroups,
    ApiKey::ListTransactions,
    ApiKey::DescribeCluster,
    // The broker has no key for tokens.
    ApiKey::CreateDelegationToken,
    ApiKey::DescribeDelegationToken,
    // Wide requests have no valid type of resource.
    ApiKey::DescribeConfigs,
    ApiKey::AlterConfigs,
    ApiKey::IncrementalAlterConfigs,
];

/// The audit log has so many denials of one principal in a window of so many seconds.
const AUDITED_DENIALS: usize = 20;
const AUDIT_WINDOW_S: u64 = 10;

const JAAS: &str = "KafkaServer {
    org.apache.kafka.common.security.plain.PlainLoginModule required user_stranger=\"secret\";
};";
const LOGIN: &[u8] = b"\0stranger\0secret";

pub(crate) fn test(report: &mut Report, options: &Options) {
    let only = options.only.as_str();
    if !GROUP.contains(only) && !only.starts_with(GROUP) {
        return;
    }
    let mut started = None;
    report.test("authorized/start", || {
        started = Some(start(options)?);
        Ok(String::new())
    });
    if let Some((site, address)) = started {
        each_api(&mut Stranger { site, address, report, options });
    }
}

/// The broker, and the address of its listener with a login.
fn start(options: &Options) -> Result<(Site, SocketAddr), NotPassed> {
    let (address, jaas) = (free_address()?, options.dir.join("authorized.jaas"));
    fs::create_dir_all(&options.dir)?;
    fs::write(&jaas, JAAS)?;
    let site = Site::start_with(options, "authorized", USUAL, |launch| {
        launch
            .listener(format!("SASL_PLAINTEXT://{address}"))
            .set("sasl.enabled.mechanisms=PLAIN")
            .set(format!("java.security.auth.login.config={}", jaas.display()))
            .set("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .set("super.users=User:ANONYMOUS")
    })?;
    Ok((site, address))
}

struct Stranger<'a> {
    site: Site,
    address: SocketAddr,
    report: &'a mut Report,
    options: &'a Options,
}

impl EachApi for Stranger<'_> {
    fn api<R: Request>(&mut self) {
        let (name, address) = (format!("{GROUP}{}", R::API), self.address);
        if self.options.runs(&name, FEW.contains(&R::API)) {
            self.report.test(&name, || self.site.guard(|site| denied::<R>(site, address)));
        }
    }
}

fn denied<R: Request>(site: &Site, address: SocketAddr) -> Outcome {
    let began = Instant::now();
    let mut lacks_denial = !UNDENIED.contains(&R::API);
    let inspect = |version: i16, frame: Bytes| -> Result<(), NotPassed> {
        if lacks_denial {
            let (_, response) = decode_response::<R::Response>(frame, version)?;
            lacks_denial = write!(UntilDenial, "{response:?}").is_ok();
        }
        Ok(())
    };
    let words = send_widest::<R>(|| login(site, address), inspect)?;
    if lacks_denial {
        return Err(NotPassed::Failed(format!("none of the {words} was denied")));
    }
    // A test may begin at the end of a window.
    let windows = began.elapsed().as_secs() / AUDIT_WINDOW_S + 2;
    site.allow_lines(AUDITED_DENIALS * windows as usize);
    Ok(words)
}

fn login(site: &Site, address: SocketAddr) -> Result<Client, NotPassed> {
    site.allow_lines(1);
    let mut client = Client::connect(address, PATIENCE)?;
    let handshake = SaslHandshakeRequest { mechanism: "PLAIN".into() };
    calls::accepted(client.call(1, &handshake)?.error_code)?;
    let token = SaslAuthenticateRequest { auth_bytes: Bytes::from_static(LOGIN) };
    calls::accepted(client.call(2, &token)?.error_code)?;
    Ok(client)
}

/// Fails at the first authorization error in the `Debug` text of a response of any API.
struct UntilDenial;

impl Write for UntilDenial {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if text.ends_with("AuthorizationFailed") { Err(fmt::Error) } else { Ok(()) }
    }
}
