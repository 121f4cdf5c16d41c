//! Builds the clients of a bucket. Without keys `object_store` would ask a metadata service, so
//! missing keys are an error unless the settings allow that.

use std::sync::Arc;
use std::time::Duration;

use corelog_config::remote::{Bucket, Cloud};
use corelog_core::remote::store::{Outage, StoreError};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::{ObjectStore, RetryConfig};

use crate::credentials::explained;
use crate::environment::Environment;
use crate::failure::outage;
use crate::transport::Transport;

/// The clients of one bucket.
pub(crate) struct Clients {
    pub(crate) general: Arc<dyn ObjectStore>,
    /// For objects that are read back, and so need no hash in their signature.
    pub(crate) uploads: Arc<dyn ObjectStore>,
    /// For all writes to a bucket that demands a checksum, as S3 does with Object Lock.
    pub(crate) checksummed: Option<Arc<dyn ObjectStore>>,
}

impl Clients {
    /// Reads the files of authorities and keys, and sends no request.
    pub(crate) fn new(bucket: &Bucket, environment: &Environment) -> Result<Clients, StoreError> {
        if let Some(name) = environment.unprintable() {
            return Err(outage(Outage::Denied, format!("{name} has a control character")));
        }
        let ca_file = bucket.ca_file.as_deref().or(environment.get("AWS_CA_BUNDLE"));
        let is_plain = bucket.endpoint.as_ref().is_some_and(|url| url.starts_with("http:"));
        let transport =
            Transport::new(ca_file, is_plain).map_err(|why| outage(Outage::Unreachable, why))?;
        match bucket.cloud {
            Cloud::S3 => s3(bucket, environment, transport),
            Cloud::Google => google(bucket, environment, transport),
            Cloud::Azure => azure(bucket, environment, transport),
        }
    }

    fn single(client: impl ObjectStore) -> Clients {
        let general: Arc<dyn ObjectStore> = Arc::new(client);
        Clients { uploads: general.clone(), general, checksummed: None }
    }
}

fn s3(bucket: &Bucket, environment: &Environment, via: Transport) -> Result<Clients, StoreError> {
    use AmazonS3ConfigKey as Key;
    let mut options = environment.options::<Key>();
    let sets: [&[Key]; 2] =
        [&[Key::AccessKeyId, Key::SecretAccessKey], &[Key::WebIdentityTokenFile, Key::RoleArn]];
    require(bucket, &options, &sets, "AWS_ACCESS_KEY_ID or AWS_SECRET_ACCESS_KEY")?;
    options.extend(bucket.endpoint.as_deref().map(|url| (Key::S3Endpoint, url)));
    options.extend(bucket.region.as_deref().map(|region| (Key::Region, region)));
    let builder = (options.into_iter())
        .fold(AmazonS3Builder::new(), |builder, (key, value)| builder.with_config(key, value))
        .with_bucket_name(&bucket.name)
        .with_retry(one_retry())
        .with_http_connector(via.for_credentials());
    let credentials = explained(builder.clone().build().map_err(unusable)?.credentials());
    let builder = builder.with_credentials(credentials).with_http_connector(via);
    let build = |builder: AmazonS3Builder| -> Result<Arc<dyn ObjectStore>, StoreError> {
        Ok(Arc::new(builder.build().map_err(unusable)?))
    };
    let is_unsigned = environment.get("AWS_UNSIGNED_PAYLOAD") != Some("false");
    Ok(Clients {
        uploads: build(builder.clone().with_unsigned_payload(is_unsigned))?,
        checksummed: Some(build(builder.clone().with_checksum_algorithm(Checksum::SHA256))?),
        general: build(builder)?,
    })
}

fn google(
    bucket: &Bucket,
    environment: &Environment,
    via: Transport,
) -> Result<Clients, StoreError> {
    use GoogleConfigKey as Key;
    let mut options = environment.options::<Key>();
    let sets: [&[Key]; 3] =
        [&[Key::ApplicationCredentials], &[Key::ServiceAccount], &[Key::ServiceAccountKey]];
    require(bucket, &options, &sets, "GOOGLE_APPLICATION_CREDENTIALS")?;
    options.extend(bucket.endpoint.as_deref().map(|url| (Key::BaseUrl, url)));
    let builder = (options.into_iter())
        .fold(GoogleCloudStorageBuilder::new(), |it, (key, value)| it.with_config(key, value))
        .with_bucket_name(&bucket.name)
        .with_retry(one_retry())
        .with_http_connector(via.for_credentials());
    let credentials = explained(builder.clone().build().map_err(unusable)?.credentials());
    builder
        .with_credentials(credentials)
        .with_http_connector(via)
        .build()
        .map(Clients::single)
        .map_err(unusable)
}

fn azure(
    bucket: &Bucket,
    environment: &Environment,
    via: Transport,
) -> Result<Clients, StoreError> {
    use AzureConfigKey as Key;
    let mut options = environment.options::<Key>();
    if options.iter().all(|(key, _)| *key != Key::AccountName) {
        let why = "the broker's environment lacks AZURE_STORAGE_ACCOUNT_NAME";
        return Err(outage(Outage::Denied, why));
    }
    let sets: [&[Key]; 4] = [
        &[Key::AccessKey],
        &[Key::SasKey],
        &[Key::ClientId, Key::AuthorityId, Key::ClientSecret],
        &[Key::ClientId, Key::AuthorityId, Key::FederatedTokenFile],
    ];
    require(bucket, &options, &sets, "AZURE_STORAGE_ACCOUNT_KEY")?;
    options.retain(|(key, value)| {
        bucket.uses_instance || (*key, *value) != (Key::CredentialType, "managed_identity")
    });
    options.extend(bucket.endpoint.as_deref().map(|url| (Key::Endpoint, url)));
    let builder = (options.into_iter())
        .fold(MicrosoftAzureBuilder::new(), |it, (key, value)| it.with_config(key, value))
        .with_container_name(&bucket.name)
        .with_retry(one_retry())
        .with_http_connector(via.for_credentials());
    let credentials = explained(builder.clone().build().map_err(unusable)?.credentials());
    builder
        .with_credentials(credentials)
        .with_http_connector(via)
        .build()
        .map(Clients::single)
        .map_err(unusable)
}

/// Checks that the options have one complete set of credentials.
fn require<K: PartialEq>(
    bucket: &Bucket,
    options: &[(K, &str)],
    sets: &[&[K]],
    usual: &str,
) -> Result<(), StoreError> {
    let is_set = |key: &K| options.iter().any(|(given, _)| given == key);
    if bucket.uses_instance || sets.iter().any(|set| set.iter().all(is_set)) {
        return Ok(());
    }
    let why = format!(
        "the broker's environment lacks {usual} (the machine's own role needs \
         remote.log.storage.credentials=instance)"
    );
    Err(outage(Outage::Denied, why))
}

/// Hides a closed connection or a single 5xx. Further retries are up to the caller.
fn one_retry() -> RetryConfig {
    RetryConfig { max_retries: 1, retry_timeout: Duration::from_secs(2), ..RetryConfig::default() }
}

fn unusable(error: object_store::Error) -> StoreError {
    outage(Outage::Denied, format!("the store's environment variables cannot be used: {error}"))
}
