//! The schema registry and Kafka Connect, with the rights of a command's caller.

use std::io;
use std::sync::{Arc, mpsc};

use axum::body::{Body, to_bytes};
use axum::http::{Request, Response};
use bytes::Bytes;
use corelog_client::nonblocking::Caller;
use corelog_http_listener::{Right, Tenant};
use corelog_metadata::acl::Operation;
use corelog_metadata::metadata::changes::{Action, Change, Kind};
use tokio::runtime::Handle;
use tower_service::Service;

use crate::commands::Services;
use crate::console::Console;
use crate::limits::REGISTRY_BYTES;
use crate::messages::{CommandError, FailureKind};
use crate::run::Run;

pub(crate) struct CallerServices {
    pub(crate) console: Arc<Console>,
    pub(crate) caller: Caller,
    pub(crate) run: Arc<Run>,
    /// The runtime of the request's connection.
    pub(crate) runtime: Handle,
}

impl CallerServices {
    /// Blocks until `work` is done on the runtime, or the command is cancelled.
    fn wait<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> io::Result<T> {
        let ((sender, result), run) = (mpsc::channel(), self.run.clone());
        let work = Tenant::of(&self.caller).scope(work);
        self.runtime.spawn(async move {
            tokio::select! {
                biased;
                () = run.cancelled() => {}
                done = work => drop(sender.send(done)),
            }
        });
        result.recv().map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, "cancelled"))
    }
}

impl Services for CallerServices {
    fn registry(&self, request: Request<Bytes>) -> io::Result<Response<Bytes>> {
        let (mut request, mut router) = (request.map(Body::from), self.console.registry.clone());
        request.extensions_mut().insert(self.caller.clone());
        self.wait(async move {
            let Ok(response) = router.call(request).await;
            let (head, body) = response.into_parts();
            let body = to_bytes(body, REGISTRY_BYTES).await.map_err(|error| {
                io::Error::other(format!("the registry's response cannot be read: {error}"))
            })?;
            Ok(Response::from_parts(head, body))
        })?
    }

    fn connect_urls(&self, name: &str, changes: Option<&str>) -> Result<String, CommandError> {
        let (Console { settings, rights, .. }, caller) = (&*self.console, &self.caller);
        let Some((_, urls)) = settings.connect_clusters.iter().find(|(one, _)| one == name) else {
            let why = format!("console.connect.clusters has no Connect cluster {name:?}");
            return Err(CommandError::other(why));
        };
        let (operation, needed) = match changes {
            Some(_) if settings.is_read_only => {
                return Err(CommandError::other("the console is read-only"));
            }
            Some(_) => (Operation::Alter, "ALTER"),
            None => (Operation::DescribeConfigs, "DESCRIBE_CONFIGS"),
        };
        let (authorizer, asker) = (rights.clone(), caller.clone());
        let check = async move { authorizer.check(&asker, Right { operation, topic: None }).await };
        let decision = self.wait(check).map_err(|error| CommandError::other(error.to_string()))?;
        if !decision.map_err(|error| CommandError::other(error.message))? {
            let message = format!(
                "{} lacks {needed} on the cluster, which Connect needs; see `corelog acl add`",
                caller.principal
            );
            return Err(CommandError { kind: FailureKind::Denied, message });
        }
        if let Some(what) = changes {
            let summary = format!("Connect cluster {name}: {what}");
            let change = |action| Change::new(Kind::Connect, action, name, &summary);
            match what.split(' ').next() {
                Some("validate") => rights.audit_check(caller, &summary),
                Some("create") => rights.record_change(caller, change(Action::Created)),
                Some("delete") => rights.record_change(caller, change(Action::Deleted)),
                _ => rights.record_change(caller, change(Action::Altered)),
            }
        }
        Ok(urls.expose().to_owned())
    }
}
