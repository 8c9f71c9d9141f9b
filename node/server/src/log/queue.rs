//! Standard error behind a thread: logging never waits and never fails.
//!
//! ```text
//! event ─► formatter ─► LogQueue ─► thread `log lines` ─► standard error
//! ```
//!
//! Logging a line copies it into a bounded buffer.
//! So a terminal that is held, a pipe that nobody reads and a full disk cost lines, but no thread of the node.
//! Lost lines are counted, and the log says how many they were as soon as it goes on.

use std::io::{self, ErrorKind, Write};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// Bytes of lines that may wait while others are written.
const WAITING_MAX: usize = 1 << 20;

/// Lines on their way to standard error.
#[derive(Debug, Default)]
pub(crate) struct LogQueue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    waiting: Vec<u8>,
    is_writing: bool,
    /// Lines that were lost and not reported yet.
    lost: u64,
}

/// Where lines go; remembers where a failed write has left off.
#[derive(Debug)]
pub(crate) struct Sink<W> {
    out: W,
    is_torn: bool,
}

impl<W: Write> Sink<W> {
    pub(crate) fn new(out: W) -> Self {
        Self {
            out,
            is_torn: false,
        }
    }

    /// Writes whole lines; gives the number of those that were not written to their end.
    fn write(&mut self, lines: &[u8]) -> u64 {
        // What comes after half a line begins on a new one.
        if self.is_torn && self.out.write_all(b"\n").is_err() {
            return count(lines);
        }
        self.is_torn = false;
        let mut rest = lines;
        while !rest.is_empty() {
            match self.out.write(rest) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Ok(0) | Err(_) => {
                    let written = lines.len() - rest.len();
                    self.is_torn = lines
                        .get(..written)
                        .is_some_and(|part| part.last().is_some_and(|last| *last != b'\n'));
                    return count(rest);
                }
                Ok(bytes) => (_, rest) = rest.split_at(bytes),
            }
        }
        0
    }
}

fn count(lines: &[u8]) -> u64 {
    lines.iter().filter(|byte| **byte == b'\n').count() as u64
}

impl LogQueue {
    /// Writes lines to `sink` for as long as the process lives. `report_lost` logs that so many lines were lost.
    pub(crate) fn run(&self, mut sink: Sink<impl Write>, report_lost: impl Fn(u64)) {
        loop {
            let mut state = self.state.lock();
            self.changed
                .wait_while(&mut state, |state| state.waiting.is_empty());
            drop(state);
            self.write_waiting(&mut sink, &report_lost);
        }
    }

    /// Writes what waits now.
    fn write_waiting(&self, sink: &mut Sink<impl Write>, report_lost: &impl Fn(u64)) {
        let lines = {
            let mut state = self.state.lock();
            state.is_writing = true;
            std::mem::take(&mut state.waiting)
        };
        let lost = sink.write(&lines);
        let lost_before = {
            let mut state = self.state.lock();
            state.is_writing = false;
            match lost {
                0 => std::mem::take(&mut state.lost),
                _ => {
                    state.lost += lost;
                    0
                }
            }
        };
        self.changed.notify_all();
        if lost_before > 0 {
            report_lost(lost_before);
        }
    }

    /// Waits until every line is written, or could not be; no longer than `timeout`.
    pub(crate) fn drain(&self, timeout: Duration) {
        let is_busy = |state: &mut State| state.is_writing || !state.waiting.is_empty();
        self.changed
            .wait_while_for(&mut self.state.lock(), is_busy, timeout);
    }
}

impl Write for &LogQueue {
    /// Takes a line; one that does not fit is lost.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut state = self.state.lock();
        if state.waiting.len() + line.len() > WAITING_MAX {
            state.lost += 1;
        } else {
            state.waiting.extend_from_slice(line);
        }
        drop(state);
        self.changed.notify_all();
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Takes so many bytes, then fails.
    struct Disk {
        free: usize,
        written: Vec<u8>,
    }

    impl Write for &mut Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.free == 0 {
                return Err(ErrorKind::StorageFull.into());
            }
            let taken = bytes.len().min(self.free);
            self.free -= taken;
            self.written.extend_from_slice(&bytes[..taken]);
            Ok(taken)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_full_disk_costs_lines_and_the_log_says_how_many() {
        let queue = LogQueue::default();
        let reported = Cell::new(0);
        let mut disk = Disk {
            free: 8,
            written: Vec::new(),
        };
        let mut is_torn = false;
        for (line, free) in [
            ("one\n", 0),
            ("two and three\n", 0),
            ("four\n", 0),
            ("five\n", 99),
        ] {
            (&queue).write_all(line.as_bytes()).unwrap();
            disk.free += free;
            let mut sink = Sink {
                out: &mut disk,
                is_torn,
            };
            queue.write_waiting(&mut sink, &|lines| reported.set(lines));
            is_torn = sink.is_torn;
            assert_eq!(reported.get(), if free > 0 { 2 } else { 0 });
        }
        assert_eq!(String::from_utf8_lossy(&disk.written), "one\ntwo \nfive\n");
    }

    #[test]
    fn whoever_logs_does_not_wait_for_a_reader() {
        let queue = LogQueue::default();
        let line = vec![b'x'; WAITING_MAX / 2];
        for _ in 0..5 {
            (&queue).write_all(&line).unwrap();
        }
        let state = queue.state.lock();
        assert_eq!((state.waiting.len(), state.lost), (WAITING_MAX, 3));
        drop(state);
        // Nobody writes, so only the timeout ends this.
        queue.drain(Duration::ZERO);
    }
}
