//! Records Kubernetes events, which `kubectl describe` shows.

use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use kube::{Client, Resource};

use crate::names::{FIELD_MANAGER, short_hash};

/// Maximum of the API server.
const NOTE_BYTES_MAX: usize = 1024;

/// Records events. One recorder serves the whole operator, so that a repeated event becomes one event with a count.
#[derive(Clone, Default)]
pub struct EventRecorder(Option<Recorder>);

impl EventRecorder {
    /// `instance`: identifies this operator process.
    pub fn new(client: Client, instance: String) -> Self {
        let reporter = Reporter {
            controller: FIELD_MANAGER.into(),
            instance: Some(instance),
        };
        Self(Some(Recorder::new(client, reporter)))
    }

    /// Records a normal event. If that fails, the error is only logged.
    pub async fn done<K: Resource<DynamicType = ()>>(&self, about: &K, reason: &str, note: &str) {
        self.publish(about, None, EventType::Normal, reason, note).await;
    }

    /// Records a warning.
    pub async fn warn<K: Resource<DynamicType = ()>>(&self, about: &K, reason: &str, note: &str) {
        self.publish(about, None, EventType::Warning, reason, note).await;
    }

    /// Records an event that may concern a second object.
    pub async fn publish<K: Resource<DynamicType = ()>>(
        &self,
        about: &K,
        secondary: Option<ObjectReference>,
        type_: EventType,
        reason: &str,
        note: &str,
    ) {
        let Some(recorder) = &self.0 else { return };
        let event = Event {
            type_,
            reason: reason.into(),
            note: Some(shortened(note)),
            // The recorder merges events by reason and action, and keeps the first note.
            action: format!("{reason}-{}", short_hash(note.as_bytes())),
            secondary,
        };
        if let Err(error) = recorder.publish(&event, &about.object_ref(&())).await {
            tracing::warn!(%error, reason, "cannot write an event");
        }
    }
}

fn shortened(note: &str) -> String {
    if note.len() <= NOTE_BYTES_MAX {
        return note.into();
    }
    let room = NOTE_BYTES_MAX - '…'.len_utf8();
    let letters = note.char_indices().map(|(start, letter)| start + letter.len_utf8());
    let end = letters.take_while(|end| *end <= room).last().unwrap_or(0);
    format!("{}…", &note[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_event_is_truncated_at_a_character_boundary() {
        for text in ["a".repeat(2000), "ä".repeat(2000)] {
            let cut = shortened(&text);
            assert!(cut.len() <= NOTE_BYTES_MAX && cut.ends_with('…'));
        }
        assert_eq!(shortened("short"), "short");
    }
}
