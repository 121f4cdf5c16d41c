//! Restricts the topics of a pattern to those that all its members may describe. This state is
//! in no record: after a restart the members' next heartbeats restore it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::group::lookup::{CheckedRights, Viewer};
use crate::group::name::MemberId;
use crate::group::pattern::Pattern;
use crate::group::protocol::consumer::ConsumerGroup;
use crate::group::request::ConsumerHeartbeat;
use crate::metadata::Image;

/// The identities of a group's members that use a pattern.
#[derive(Clone, Debug, Default)]
pub(super) struct Viewers {
    /// Whether there is an authorizer; `None` until a heartbeat has shown it.
    is_enforced: Option<bool>,
    members: BTreeMap<MemberId, Known>,
}

#[derive(Clone, Debug)]
struct Known {
    viewer: Arc<Viewer>,
    /// The version of the ACLs by which its pattern was last filtered for it.
    checked: Option<u64>,
    /// Whether its pattern is new, and gives it no topics until it has been filtered for it.
    is_waiting: bool,
}

impl Viewers {
    pub(super) fn is_waiting(&self, id: &MemberId) -> bool {
        self.members.get(id).is_some_and(|known| known.is_waiting)
    }
}

impl ConsumerGroup {
    /// Notes the identity in a heartbeat, before the member's subscription is updated.
    pub(super) fn note_viewer(&mut self, id: &MemberId, request: &ConsumerHeartbeat) {
        self.viewers.is_enforced = Some(request.viewer.is_some());
        let Some(viewer) = &request.viewer else { return };
        let before = self.members.get(id).map(|member| &member.metadata.regex);
        let regex = request.regex.as_ref().map(Pattern::text).or(before);
        if regex.is_none_or(|regex| regex.is_empty()) {
            self.viewers.members.remove(id);
            return;
        }
        let (is_new, known) = (regex != before, self.viewers.members.get(id));
        let is_same = |known: &Known| known.viewer.identity() == viewer.identity();
        if !is_new && known.is_some_and(is_same) {
            return;
        }
        let is_waiting = is_new || self.viewers.is_waiting(id);
        self.viewers.members.retain(|id, _| self.members.contains_key(id));
        let known = Known { viewer: viewer.clone(), checked: None, is_waiting };
        self.viewers.members.insert(id.clone(), known);
        self.compared = None;
    }

    /// The identities of a pattern's members; `None` while one is unknown.
    pub(super) fn viewers_of(&self, regex: &str) -> Option<Vec<Arc<Viewer>>> {
        self.viewers.is_enforced?;
        self.subscribers(regex).map(|known| Some(known?.viewer.clone())).collect()
    }

    /// Whether a pattern was filtered for all its members, by the ACLs of this image.
    pub(super) fn is_checked(&self, regex: &str, image: &Image) -> bool {
        let version = Some(image.acls_version());
        self.subscribers(regex).all(|known| known.is_some_and(|known| known.checked == version))
    }

    /// Notes the rights that a lookup has respected. Returns whether a member has waited for it.
    pub(super) fn note_checked(&mut self, regex: &str, checked: &CheckedRights) -> bool {
        let mut has_admitted = false;
        // The list is in the order of the member ids, so most searches end at once.
        let mut rest = &checked.viewers[..];
        for (id, known) in &mut self.viewers.members {
            if self.members.get(id).is_some_and(|member| *member.metadata.regex == *regex)
                && let Some(at) = rest.iter().position(|one| Arc::ptr_eq(one, &known.viewer))
            {
                rest = &rest[at + 1..];
                known.checked = Some(checked.acls_version);
                has_admitted |= std::mem::take(&mut known.is_waiting);
            }
        }
        has_admitted
    }

    /// The state of each member that uses a pattern; empty without an authorizer.
    fn subscribers(&self, regex: &str) -> impl Iterator<Item = Option<&Known>> {
        let members = self.members.iter().take_while(|_| self.viewers.is_enforced == Some(true));
        let users = members.filter(move |(_, member)| *member.metadata.regex == *regex);
        users.map(|(id, _)| self.viewers.members.get(id))
    }
}
