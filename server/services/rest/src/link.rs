//! The URLs and the resource names of v3's resources.

use std::fmt::{Display, Write};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::error::Result;
use crate::json::{self, Object};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A name as one segment of a URL.
pub(crate) fn segment(name: &str) -> impl Display {
    utf8_percent_encode(name, RESERVED)
}

pub(crate) fn with_query<'a>(url: &str, pairs: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let mut url = url.to_owned();
    for (index, (name, value)) in pairs.enumerate() {
        let separator = if index == 0 { '?' } else { '&' };
        write!(url, "{separator}{name}={}", segment(value)).expect("memory takes every write");
    }
    url
}

/// A collection of resources.
pub(crate) fn list(
    kind: &str,
    url: &str,
    data: impl IntoIterator<Item = Object>,
) -> Result<Object> {
    let metadata = Object::new().with("self", url).with("next", ());
    let list = Object::new().with("kind", kind).with_object("metadata", metadata);
    Ok(list.with_json("data", &json::array(data)?))
}

/// Where a resource of a cluster is.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) url: String,
    /// Confluent's resource name, such as `crn:///kafka=ID/topic=orders`.
    name: String,
    cluster_id: String,
}

impl Link {
    pub(crate) fn cluster(base_url: &str, cluster_id: &str) -> Link {
        Link {
            url: format!("{base_url}/v3/clusters/{}", segment(cluster_id)),
            name: format!("crn:///kafka={cluster_id}"),
            cluster_id: cluster_id.to_owned(),
        }
    }

    /// A resource in the collection `{kind}s`.
    pub(crate) fn child(&self, kind: &str, id: impl Display) -> Link {
        let id = id.to_string();
        self.below(&format!("{kind}s/{}", segment(&id)), &format!("{kind}={id}"))
    }

    /// A resource below this one, with the rest of its URL and of its name.
    pub(crate) fn below(&self, path: &str, name: &str) -> Link {
        let (url, cluster_id) = (self.url_of(path), self.cluster_id.clone());
        Link { url, name: format!("{}/{name}", self.name), cluster_id }
    }

    pub(crate) fn partition(&self, topic: &str, index: i32) -> Link {
        self.child("topic", topic).child("partition", index)
    }

    pub(crate) fn url_of(&self, path: &str) -> String {
        format!("{}/{path}", self.url)
    }

    /// The fields that every resource begins with.
    pub(crate) fn resource(&self, kind: &str) -> Object {
        let metadata = Object::new().with("self", &self.url).with("resource_name", &self.name);
        let resource = Object::new().with("kind", kind).with_object("metadata", metadata);
        resource.with("cluster_id", &self.cluster_id)
    }

    /// A field that leads to this resource.
    pub(crate) fn related(&self) -> Related {
        Related { related: self.url.clone() }
    }

    /// A field that leads to a collection below this resource.
    pub(crate) fn related_at(&self, path: &str) -> Related {
        Related { related: self.url_of(path) }
    }
}

/// A reference to another resource.
#[derive(Debug, serde::Serialize)]
pub(crate) struct Related {
    related: String,
}
