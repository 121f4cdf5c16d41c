//! Checks that a machine serves and acknowledges only committed batches.

use corelog_core::id::{Offset, ProducerId};
use corelog_core::io::peer::MetadataFetched;
use corelog_core::metadata::Outcome;
use corelog_core::quorum::io::Effect;
use corelog_core::quorum::notice::ControllerNotice;
use corelog_core::quorum::request::Response;
use corelog_core::record::batch::split;
use corelog_tests::sim::excuse::Excuse;

use super::{Controller, History};
use crate::runtime::{ProcessId, now};
use crate::world::{World, check, fail};

impl World {
    pub(crate) fn audit_effect(&mut self, process: ProcessId, effect: &Effect) {
        let host = self.processes[process].host;
        if !self.processes[process].is_alive {
            return;
        }
        let controller = self.audit.controllers.entry(process).or_default();
        match effect {
            Effect::Propose(epoch, bytes) => {
                self.note("propose", &[host.into(), crc32c::crc32c(bytes).into()], epoch);
                self.audit.history_of(process).1.proposed.push((*epoch, bytes.clone()));
            }
            Effect::Respond(call, response) => {
                controller.calls.remove(call);
                let has_metadata = controller.quorum.is_some();
                self.note("respond", &[host.into(), call.0, response.is_ok().into()], response);
                if let (Ok(response), true) = (response, has_metadata) {
                    let lease_us = self.plan.unit * 8 / 5;
                    let (controller, history) = self.audit.history_of(process);
                    check_response(response, controller, history, lease_us);
                }
            }
            Effect::Snapshot(snapshot) => {
                let (controller, history) = self.audit.history_of(process);
                let (id, end) = (snapshot.metadata.id, controller.end);
                check!(id.end == end, "node {host} writes the snapshot {id} at offset {end}");
                history.check_snapshot(id, &snapshot.metadata.image, "a written snapshot");
            }
            Effect::Notice(ControllerNotice::Active(_)) => controller.is_active = true,
            Effect::Notice(_) => {}
            Effect::Fail(why) => fail(format!("node {host} cannot replay {why}")),
            _ => self.note("effect", &[host.into()], effect),
        }
    }
}

fn check_response(response: &Response, of: &Controller, history: &mut History, lease_us: u64) {
    let image = history.image();
    match response {
        Response::Fetch(_, Ok(fetched)) => check_fetched(fetched, of, history, lease_us),
        Response::Admin(Ok(Outcome::Topics(topics))) => {
            for id in topics.iter().flat_map(|topic| &topic.result).map(|created| created.id) {
                let is_committed = image.topic_by_id(id).is_some() || image.was_removed(id);
                check!(is_committed, "the creation of {id} is acknowledged, and not committed");
            }
        }
        Response::Admin(Ok(Outcome::Deleted(topics))) => {
            for id in topics.iter().filter(|topic| topic.result.is_ok()).flat_map(|it| it.id) {
                check!(image.was_removed(id), "the deletion of {id} is acknowledged uncommitted");
            }
        }
        Response::Register(epoch) => {
            check!(epoch.0 < of.end.0, "{epoch:?} is acknowledged at offset {}", of.end);
        }
        Response::AllocateProducerIds(first, length) => {
            let next = ProducerId(first.0 + i64::from(*length));
            check!(next <= image.next_producer_id(), "{first:?} is handed out uncommitted");
            // A leader that is deposed may respond later than its successor.
            let is_latest = history.leaders.keys().next_back() == Some(&of.epoch);
            let is_new = *first >= history.next_producer_id;
            check!(
                is_new || Excuse::DeposedController.covers(!is_latest),
                "{first:?} is handed out twice"
            );
            history.next_producer_id = history.next_producer_id.max(next);
        }
        Response::Image(image) => history.check_image(image, "a served image"),
        Response::Status(status) => {
            let version = status.image.version().cast_signed();
            check!(version == of.end.0, "an image is at offset {version}, not {}", of.end);
            history.check_image(&status.image, "a node's image");
        }
        Response::DescribeQuorum(quorum) => {
            let ends = quorum.voters.iter().map(|(_, progress)| progress.end);
            let highest = ends.fold(quorum.high_watermark, Offset::max);
            check!(highest == of.end, "offset {highest} is described at offset {}", of.end);
        }
        _ => {}
    }
}

fn check_fetched(fetched: &MetadataFetched, of: &Controller, history: &History, lease_us: u64) {
    let epoch = of.epoch;
    check!(of.leads, "a fetch is served in {epoch:?} by a node that does not lead");
    let successor = history.leaders.range(epoch.next()..).next();
    let is_late = successor.is_some_and(|(_, (_, since))| since + lease_us < now());
    check!(!is_late, "the leader of {epoch:?} serves for more than a lease after its successor");
    match fetched {
        MetadataFetched::Records(high_watermark, records) => {
            let end = of.end;
            check!(*high_watermark == end, "the high watermark is {high_watermark}, not {end}");
            for batch in split(records) {
                let (header, bytes) = batch.expect("a response has whole batches");
                history.check_batch(header.base_offset, &bytes, "a served batch");
            }
        }
        MetadataFetched::Diverging(at) => fail(format!("an observer diverges at {at:?}")),
        MetadataFetched::Snapshot(_) => {}
    }
}
