//! Schema changes and TRUNCATE: the control task agrees on them with the cluster.

use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;

use crate::answer::{Answer, Hold};
use crate::exec::executor::Executor;
use crate::exec::outcome::Outcome;
use crate::failure;
use crate::responder::Responder;
use crate::statement::Agreement;

impl Executor {
    /// Asks for a change that the statement with this text wants.
    pub(super) fn agree(
        &self,
        responder: Responder,
        text: &Arc<str>,
        wanted: &Agreement,
    ) -> Outcome {
        let (group0, text, wanted) = (self.group0.clone(), Arc::clone(text), wanted.clone());
        let coordinator = Rc::clone(&self.coordinator);
        Outcome::later(responder, async move {
            let agreed = match wanted {
                Agreement::Schema(change) => {
                    let agreed = group0.change_schema(change, &text).await;
                    agreed.map_err(|error| failure::group0(&error, &text))?
                }
                Agreement::Truncate(table) => {
                    let agreed = group0.truncate(table, &text).await;
                    agreed.map_err(|error| failure::truncate(&error, &text))?
                }
            };
            coordinator
                .note(|| "The change is agreed; waiting until the other nodes have it".to_owned());
            coordinator.tell_schema().await;
            let mut bytes = BytesMut::new();
            match &agreed.done {
                Some(done) => responder.encoder.schema_change(
                    &mut bytes,
                    responder.head(&agreed.warnings),
                    &crate::schema_event(done),
                ),
                None => responder.void(&agreed.warnings, &mut bytes),
            }
            Ok(Answer::new(bytes, Hold::NONE))
        })
    }
}
