//! Keeps the report in the store, so that a resumed restore still names every loss and change.
//! No decision depends on the journal.

use corelog_core::tiered;
use serde::{Deserialize, Serialize};

use super::bucket::Bucket;
use super::context::Context;
use crate::error::Result;
use crate::report::Report;

const KEY: &str = "restore";

#[derive(Serialize, Deserialize)]
struct Journal {
    owner: Option<String>,
    report: Report,
}

/// The report of this cluster's restore.
pub(super) async fn read(cx: &Context) -> Result<Option<Report>> {
    let (image, found) = (cx.image().await?, Bucket(cx).get(KEY, None).await?);
    let journal = found.and_then(|(bytes, _)| serde_json::from_slice::<Journal>(&bytes).ok());
    Ok(journal.filter(|one| one.owner.as_deref() == tiered::owner(&image)).map(|one| one.report))
}

pub(super) async fn write(cx: &Context) -> Result<()> {
    let (_turn, image) = (cx.journal.lock().await, cx.image().await?);
    let owner = tiered::owner(&image).map(str::to_owned);
    let journal = Journal { owner, report: cx.report.borrow().clone() };
    let bytes = serde_json::to_vec(&journal).expect("a report is plain data");
    Bucket(cx).update(KEY, |_| Ok(Some(bytes.clone().into()))).await
}
