//! Keeps the report in the store, so that a resumed restore still names every loss and change.
//! No decision depends on the journal.

use corelog_metadata::tiered;
use corelog_remote::keys::{self, RESTORE};
use serde::{Deserialize, Serialize};

use super::bucket::Bucket;
use super::context::Context;
use crate::error::Result;
use crate::report::Report;

/// The losses that a report keeps if it is too long for the store.
const LOSSES: usize = 10_000;

#[derive(Serialize, Deserialize)]
struct Journal {
    owner: Option<String>,
    report: Report,
}

/// The report of this cluster's restore.
pub(super) async fn read(cx: &Context) -> Result<Option<Report>> {
    let (image, found) = (cx.image().await?, Bucket(cx).get(RESTORE).await?);
    let journal = found.and_then(|bytes| serde_json::from_slice::<Journal>(&bytes.ok()?).ok());
    Ok(journal.filter(|one| one.owner.as_deref() == tiered::owner(&image)).map(|one| one.report))
}

pub(super) async fn write(cx: &Context) -> Result<()> {
    let (_turn, image) = (cx.journal.lock().await, cx.image().await?);
    let owner = tiered::owner(&image).map(str::to_owned);
    let mut journal = Journal { owner, report: cx.report.borrow().clone() };
    let encode = |journal: &Journal| serde_json::to_vec(journal).expect("a report is plain data");
    let mut bytes = encode(&journal);
    if bytes.len() as u64 > keys::longest(RESTORE) {
        let Report { topics, changed, lost, .. } = &mut journal.report;
        topics.clear();
        *lost = lost.iter().take(LOSSES).cloned().collect();
        changed.insert(format!(
            "the saved report was too long, so it lists no topics and at most {LOSSES} losses"
        ));
        bytes = encode(&journal);
    }
    Bucket(cx).update(RESTORE, |_| Ok(Some(bytes.clone().into()))).await
}
