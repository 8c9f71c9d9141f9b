//! Readiness notification for a systemd service of `Type=notify`. Without `NOTIFY_SOCKET` nothing is sent.

use sd_notify::NotifyState;

/// The node accepts CQL connections.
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
