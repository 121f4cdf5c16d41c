//! Tells the failures of the service that hands out keys from those of the bucket.

use std::fmt::Debug;
use std::sync::Arc;

use object_store::CredentialProvider;

use crate::failure::of_credential_service;

type Provider<T> = Arc<dyn CredentialProvider<Credential = T>>;

#[derive(Debug)]
struct Explained<T>(Provider<T>);

/// The same provider, with errors that name it.
pub(crate) fn explained<T: Debug + Send + Sync + 'static>(provider: &Provider<T>) -> Provider<T> {
    Arc::new(Explained(provider.clone()))
}

#[async_trait::async_trait]
impl<T: Debug + Send + Sync + 'static> CredentialProvider for Explained<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        self.0.get_credential().await.map_err(|error| of_credential_service(&error))
    }
}
