//! The contract between an engine and its caller, as numbered clauses.
//!
//! A clause number never changes its meaning; a clause that falls away leaves a gap.
//! The conformance suite names the clause that each check proves.
//!
//! # The map
//!
//! - **C1 bytes**: keys have 1 to 65,535 bytes, values 0 to 256 MiB, all of any content, and come back unchanged.
//! - **C2 order**: keys are ordered as unsigned bytes, a prefix before what it begins; a scan yields each key once, strictly
//!   ascending or strictly descending.
//! - **C3 ranges**: a scan yields exactly the keys between its bounds, each bound included, excluded or absent; crossed bounds
//!   are an empty range and not an error.
//! - **C4 newest wins whole**: a key has the value of the last ingest that put it, or none if that one deleted it.
//!
//! # Reading
//!
//! - **C5 snapshots stand still**: a snapshot sees every ingest that finished before it was taken and nothing of a later one, until
//!   it is dropped: across ingests, compactions, hooks and checkpoints. Only discarded ranges may change in it.
//! - **C6 scans own their data**: a scan goes on after its snapshot, and the engine's handle, were dropped, and may move to another thread.
//! - **C7 batched reads**: `multi_get` equals one `get` for each key in the same snapshot, in the order asked; `visit` equals one
//!   `next` for each entry. `prefetch` changes the result of no read.
//! - **C33 read options change no value**: a snapshot with [`ReadOptions`](crate::ReadOptions) gives what one without them
//!   gives. A nonblocking one may fail a read as `would_block` instead, which ends a scan like any error. So may a
//!   scan that has passed very many deletes, and a read of a block of megabytes.
//!
//! # Writing
//!
//! - **C8 ingest order**: keys of an ingest are strictly ascending; a key that is not, or has a wrong length, fails the ingest as a whole.
//! - **C9 atomic**: nothing of an ingest is visible before `finish`; other threads see none of it or all of it; all of it once
//!   `finish` returned.
//! - **C10 durable**: once `finish` returned, the ingest survives the end of the process and the loss of power.
//! - **C11 all or nothing after a crash**: an ingest that was cut short is, after a reopen, there whole or not at all, and
//!   everything that finished before is there.
//! - **C12 abort leaves nothing**: an ingest that was aborted, dropped or failed is never visible, and its bytes are given back
//!   at the latest at the next open.
//! - **C13 one ingest at a time**: a second one is refused while the first lives, however long that is; reads and compactions go on beside it.
//!
//! # When the disk says no
//!
//! - **C14 writes resume**: when an ingest meets a full disk or an I/O error, it fails, nothing of it is visible, and reads go on;
//!   once the cause is gone the next ingest works, without a reopen.
//! - **C15 compaction resumes**: the same for compactions, which change nothing when they fail.
//!
//! # Threads
//!
//! - **C16 reads never wait for an install**: `get`, `snapshot` and `scan` go on while an ingest or a compaction syncs and
//!   installs its files, however long that takes.
//! - **C17 any thread**: every call may be made from any thread at any time, but those of an ingest, which stays on one thread; readers see C2 to C7 hold under ingests and compactions.
//!
//! # Maintenance
//!
//! - **C18 compaction is invisible**: apart from hooks and discarded ranges, no read can tell that one ran.
//! - **C19 compaction ends**: without new ingests, a bounded number of steps leads to `Idle`.
//! - **C20 hooks in key order**: a run visits ascending keys, for one key newer versions first; it may skip entries, and may show
//!   one that a newer version hides. It never shows a deleted key. `last_level` is true only when no older entry of the
//!   visited keys lies outside of the run.
//! - **C21 hooks never resurrect**: after `Remove` no older version of the key becomes visible, and `Replace` changes the value of
//!   the visited version only.
//! - **C22 everything**: a compaction with `CompactionGoal::Everything` shows the hooks the newest version of every key.
//! - **C23 discarded ranges**: the caller promises never to read or write a key of the range again. From then on a read there
//!   may give an old value or nothing; keys outside of it are untouched. Repeated `compact` frees all of its bytes
//!   and then counts it out of `pending_discards`; snapshots that live delay the bytes, not the count. A reopen forgets the discards
//!   that were not carried out.
//!
//! # Whole databases
//!
//! - **C24 checkpoint**: the directory opens as a database with the content of a moment during the call, and neither database can
//!   change or damage the other.
//! - **C25 verify**: finds any changed byte of stored keys and values (engines with checksums); bytes that hold nothing may be
//!   anything. It counts each living key, and may count older versions that are still stored.
//!   If it reports its progress, that adds up to the bytes of its report. `verify_file` for each of `live_files` finds
//!   the same changes.
//! - **C26 no wrong answers**: damaged bytes are an error, never a wrong value or a silently missing key; undamaged keys stay readable
//!   (engines with checksums).
//! - **C27 open**: makes the directory when it is missing, refuses it while it is open elsewhere, and finds what was there.
//! - **C28 close**: afterwards every call is refused, except on snapshots and scans that lived; when those are gone, the directory
//!   opens again.
//! - **C29 health**: `Ok` when new; not `Ok` after a failed write or compaction; `Ok` again after the next one that succeeds.
//! - **C30 statistics**: sizes follow the data, counters only grow, the cache stays within its cap. Entries are living keys, and
//!   older versions and deletes as long as they are stored; an engine that replaces in place has none and may be one run. Room
//!   that such an engine keeps for later may count as bytes on disk.
//! - **C31 damage costs what it damages**: compactions and ingests go on beside damaged bytes, after some steps that may fail.
//!   What was in them stays an error for reads until newer values are there, and is absent in `survivors` (engines with
//!   checksums).
//!
//! # Optional clauses
//!
//! They bind an engine that declares their [`Feature`](crate::Feature), and then overrule the clauses above.
//!
//! - **C34 concurrent ingests**: any number of ingests may live at a time, instead of C13. They apply in the order in which they
//!   are installed. The caller keeps them on disjoint keys, or on operands whose order does not matter.
//! - **C35 concurrent compaction**: calls of `compact` on several threads do different steps side by side. One that finds only
//!   work which another has taken is `Idle`. `compact_within` takes what the running steps may write out of its budget.
//!   `Stats::runs` counts the key range with the most runs, and leaves out time windows
//!   that need no more compaction.
//! - **C36 operands**: the value of a key is the merge, from old to new, of its last put and the operands after it, or of the
//!   operands after its last delete. Every read gives that one value, and `supersedes` only saves it work.
//! - **C37 operands and damage**: an operand does not make a lost key readable, as a put does. `survivors` merges the versions
//!   that are left, and `get_since_loss` those that are newer than the loss, also after compactions. A key that
//!   `may_have_lost` rules out is read as ever.
//! - **C38 partial values**: a compaction shows `visit_partial` the merge of its inputs, once for each key. `Replace` and `Remove`
//!   act on that merge alone: what it hid stays hidden, and the other versions stay. `OtherVersions` misses none of them.
//! - **C39 properties**: the collector sees each entry of an SSTable, and its result is kept across a reopen. `visit_sstables`
//!   misses no SSTable of its range.
//! - **C40 range options**: data is written with the options of its range, and is read whatever they are now. The key space is
//!   split only at the keys that the hooks name, where their options change, and at the bounds of discarded and lost ranges.
//! - **C41 export**: an export has every stored version of the keys in its range that a snapshot of
//!   that moment would read, whatever happens afterwards. Its chunks have no key outside the range,
//!   and a range with lost keys is refused.
//! - **C42 import**: a chunk that is damaged, truncated, out of order or of another transfer is
//!   refused. Nothing is visible before the `finish` of the import's ingest, which keeps C9 to C12.
//!   The range then reads as it did in the export, under the import's prefix and below the entries of
//!   that ingest. No key outside of it changes unless the ingest has it, and C39 holds for the files.
//! - **C43 changes**: `changes_since` shows as changed each key that has a value, and that an ingest has put, merged or imported which
//!   finished after `sequence` returned the number. That holds across compactions, and in a checkpoint. It holds across a reopen
//!   while an entry of such an ingest lives, so a caller that stores the number in the engine can rely on it. Until a compaction,
//!   no other key is shown as changed.
//! - **C44 watched sequence numbers**: an engine whose merges make old keys look changed avoids merges across the numbers that the
//!   range hooks name. That saves work only, so it may merge across them for the sake of space or of reads.
//! - **C45 encryption**: with a keyring, no key, value or property that the engine writes is in the clear, also in checkpoints
//!   and imports. C25 and C26 then hold for deliberate changes of its blocks too. Repeated `compact` rewrites the files that were
//!   written without a keyring, and counts them out of `unencrypted`. The chunks of exports and pieces are not encrypted.
//! - **C46 keys**: a database that was written with a keyring opens only with that one, which may have gained keys since.
//!   Otherwise the open fails as `wrong_key`, and changes nothing. Such a failure never counts as damage.
//! - **C47 pieces**: the pieces of a range have what its export would have (C41), the oldest first. An ID stands for one content
//!   in all databases, also in copies that went on separately. It is the same in a checkpoint, after a reopen, and after
//!   ingests. A read of a piece reports damage.
//! - **C48 import of pieces**: it keeps C42, for the chunks of the named pieces in their order. They may come from any earlier
//!   release, and from several listings.
//! - **C49 filter memory**: once due compactions have ended, the filters in use are within the limit. Reads give the same at any limit.
//!
//! # Less than everything
//!
//! - **C32 what is missing is said**: a [`Feature`](crate::Feature) that an engine does not declare is nothing that a caller
//!   may take for done. A checkpoint is refused as [`Unsupported`](crate::Error::Unsupported) and makes nothing; a discard
//!   gives nothing back and is not pending; a compaction that is only due is `Idle`. All other clauses hold all the same.
