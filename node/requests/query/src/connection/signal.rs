//! A waker that only raises a flag, so that a connection learns of work without doing it before its turn.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;

/// Tells one task that something which it has polled with [`Signal::context`] may go on.
pub(super) struct Signal {
    flag: Arc<Flag>,
    waker: Waker,
}

#[derive(Default)]
struct Flag {
    is_raised: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_raised.swap(true, Ordering::AcqRel) {
            self.task.wake();
        }
    }
}

impl Default for Signal {
    fn default() -> Self {
        let flag = Arc::<Flag>::default();
        let waker = Waker::from(Arc::clone(&flag));
        Self { flag, waker }
    }
}

impl Signal {
    #[inline]
    pub(super) fn context(&self) -> Context<'_> {
        Context::from_waker(&self.waker)
    }

    /// Raises the flag from within the task itself.
    pub(super) fn raise(&self) {
        self.flag.is_raised.store(true, Ordering::Release);
    }

    #[inline]
    pub(super) fn is_raised(&self) -> bool {
        self.flag.is_raised.load(Ordering::Acquire)
    }

    /// Lowers the flag; gives whether it was raised.
    #[inline]
    pub(super) fn take(&self) -> bool {
        self.is_raised() && self.flag.is_raised.swap(false, Ordering::AcqRel)
    }

    /// Waits until the flag is raised.
    pub(super) fn raised(&self) -> impl Future<Output = ()> {
        poll_fn(|context| {
            self.flag.task.register(context.waker());
            if self.is_raised() {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
    }
}
