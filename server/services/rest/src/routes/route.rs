//! A row of the table from which both the router and the OpenAPI document are made.

use futures_util::future::BoxFuture;

use crate::call::{Call, Reply};

pub(super) type Handler = fn(Call) -> BoxFuture<'static, Reply>;

/// One method of one path. `query`, `body` and `replies` are in the notation of `shapes`.
#[derive(Clone, Copy)]
pub(super) struct Route {
    /// The method and the path. `~` stands for the path of a cluster, `@` for that of an instance.
    pub(super) line: &'static str,
    pub(super) handler: Handler,
    pub(super) summary: &'static str,
    pub(super) query: &'static str,
    /// The shape, with `?` if the body may be missing.
    pub(super) body: &'static str,
    /// Each successful status with its shape, if it has a body: `200:Topic 204`.
    pub(super) replies: &'static str,
}

impl Route {
    pub(super) const fn query(self, query: &'static str) -> Route {
        Route { query, ..self }
    }

    pub(super) const fn body(self, body: &'static str) -> Route {
        Route { body, ..self }
    }

    pub(super) fn method(&self) -> &'static str {
        self.line.split(' ').next().unwrap_or_default()
    }

    pub(super) fn path(&self) -> String {
        let path = self.line.split(' ').next_back().unwrap_or_default();
        let path = path.replace('~', "/v3/clusters/{cluster_id}");
        path.replace('@', "/consumers/{group_name}/instances/{instance}")
    }
}
