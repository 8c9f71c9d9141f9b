//! Readiness notification for a systemd service of `Type=notify`. Without `NOTIFY_SOCKET` nothing is sent.

use std::time::Duration;

use sd_notify::NotifyState;

/// The start takes at least so much longer, for this reason.
pub(crate) fn extend_timeout(status: &str, time: Duration) {
    notify(NotifyState::Status(status));
    notify(NotifyState::ExtendTimeoutUsec(
        u32::try_from(time.as_micros()).unwrap_or(u32::MAX),
    ));
}

/// The node accepts CQL connections, and has the replicas of any node that it replaces.
pub(crate) fn notify_ready() {
    notify(NotifyState::Ready);
}

/// The node has begun to shut down.
pub(crate) fn notify_stopping() {
    notify(NotifyState::Stopping);
}

fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(std::slice::from_ref(&state)) {
        tracing::warn!(%error, %state, "failed to notify systemd; check NOTIFY_SOCKET, which must be a path");
    }
}
