//! Stops a reader before the first change that lacks an image which `--require` names.

use super::cli::Required;
use crate::fault::Fault;
use crate::feed::Feed;
use crate::feed::change::{Change, Page, Preimage};
use crate::feed::position::Position;

/// The next page. It ends before a transaction that lacks a required image, and fails if that comes first.
pub(super) async fn page(
    feed: &Feed<'_>,
    after: &Position,
    required: &[Required],
) -> Result<Page, Fault> {
    let Some(mut page) = feed.page_with_image_options(after).await? else {
        if required.is_empty() {
            return feed.page(after).await;
        }
        return Err(Fault::permanent(
            "a node runs a release that does not tell which images a change has; upgrade all nodes, or omit --require",
        ));
    };
    let lacking = page.changes.iter().enumerate().find_map(|(at, change)| {
        let option = required.iter().find_map(|image| missing(change, *image))?;
        Some((at, change.transaction_id(), option))
    });
    let Some((at, transaction, option)) = lacking else {
        return Ok(page);
    };
    page.changes.truncate(at);
    let last = page
        .changes
        .iter()
        .rposition(|change| change.transaction_id() != transaction);
    page.changes.truncate(last.map_or(0, |last| last + 1));
    match page.changes.last().and_then(|last| last.position.clone()) {
        Some(position) if position != *after => Ok(Page { position, ..page }),
        Some(_) | None => Err(Fault::permanent(format!(
            "the next change was logged without {option}, which --require asks for. \
             To get such changes as they are, run without --require until they have passed. \
             Or skip them, once the table's option cdc has had that setting for 6 seconds. {}",
            feed.remedy
        ))),
    }
}

/// The setting that a change would have needed to have an image.
const fn missing(change: &Change, image: Required) -> Option<&'static str> {
    match (image, change.preimage, change.postimage) {
        (Required::Preimage, Some(Preimage::Off), _) => Some("'preimage': true"),
        (Required::FullPreimage, Some(Preimage::Off | Preimage::Written), _) => {
            Some("'preimage': 'full'")
        }
        (Required::Postimage, _, Some(false)) => Some("'postimage': true"),
        _ => None,
    }
}
