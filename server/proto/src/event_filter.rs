//! The filters of a watch, for members and proxies.

use crate::etcdserverpb::WatchCreateRequest;
use crate::etcdserverpb::watch_create_request::FilterType;
use crate::mvccpb::Event;
use crate::mvccpb::event::EventType;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EventFilter {
    pub no_put: bool,
    pub no_delete: bool,
}

impl EventFilter {
    /// Ignores unknown filters, as etcd does.
    pub fn of(request: &WatchCreateRequest) -> Self {
        let has = |kind| request.filters().any(|filter| filter == kind);
        Self {
            no_put: has(FilterType::Noput),
            no_delete: has(FilterType::Nodelete),
        }
    }

    #[inline]
    pub fn accepts(self, event: &Event) -> bool {
        match event.r#type() {
            EventType::Put => !self.no_put,
            EventType::Delete => !self.no_delete,
        }
    }
}
