//! Stands for the rings on other systems than Linux, where none can be made.

use std::convert::Infallible;
use std::fs::File;
use std::io;
use std::marker::PhantomData;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::task::Context;

pub(super) struct ReadRing<T>(Infallible, PhantomData<T>);

impl<T> ReadRing<T> {
    pub(super) fn new() -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn push(&mut self, _: &Arc<File>, _: u64, _: usize, _: T) -> bool {
        match self.0 {}
    }

    pub(super) fn submit(&mut self) -> io::Result<()> {
        match self.0 {}
    }

    pub(super) fn poll_completions(
        &mut self,
        _: &mut Context<'_>,
        _: impl FnMut(T, bool),
    ) -> io::Result<()> {
        match self.0 {}
    }

    pub(super) fn abandon(&mut self) {
        match self.0 {}
    }
}

pub(super) struct SyncRing(Infallible);

impl SyncRing {
    pub(super) fn new() -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn write_and_sync(
        &mut self,
        _: BorrowedFd<'_>,
        _: u64,
        _: &[u8],
    ) -> Option<(i32, Option<i32>)> {
        match self.0 {}
    }
}
