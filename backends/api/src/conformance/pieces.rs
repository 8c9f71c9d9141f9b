//! C47 and C48: the pieces that a backup saves of a range.

use std::sync::Arc;

use super::engine_under_test::EngineUnderTest;
use super::files::{CHUNK_BYTES, SOURCE, TARGET, add, moved, source, write};
use super::fixtures::{Checked, Model, expect, expect_in, needs, open, reopen};
use super::report::ensure;
use crate::capability::Capability;
use crate::engine::Engine;
use crate::error::Error;
use crate::gc::KeepAll;
use crate::open::OpenOptions;

fn ids(engine: &dyn Engine) -> Result<Vec<u128>, Error> {
    let pieces = engine.pieces(&moved(SOURCE))?;
    Ok(pieces.iter().map(|piece| piece.id()).collect())
}

/// The chunks of all pieces, in order.
fn chunks(engine: &dyn Engine) -> Result<Vec<Vec<u8>>, Error> {
    let mut chunks = Vec::new();
    for piece in engine.pieces(&moved(SOURCE))? {
        let mut cursor = Some(Vec::new());
        while let Some(at) = cursor {
            let chunk = piece.read(&at, CHUNK_BYTES)?;
            chunks.push(chunk.bytes);
            cursor = chunk.next;
        }
    }
    Ok(chunks)
}

fn open_checkpoint(under_test: &dyn EngineUnderTest, of: &dyn Engine) -> Checked<Arc<dyn Engine>> {
    needs(under_test, Capability::Checkpoints)?;
    let options = OpenOptions::new(under_test.directory(1));
    of.checkpoint(&options.directory)?;
    Ok(under_test.factory().open(&options, Arc::new(KeepAll))?)
}

pub(super) fn pieces_keep_their_ids(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    write((&*engine, &mut Model::new()), SOURCE, 0..400, Some(0))?;
    let before = ids(&*engine)?;
    ensure!(!before.is_empty(), "a range with keys has no piece");
    let engine = reopen(under_test, engine)?;
    ensure!(ids(&*engine)? == before, "a reopen has changed an ID");
    write((&*engine, &mut Model::new()), SOURCE, 200..202, Some(1))?;
    let pieces = open_checkpoint(under_test, &*engine)?.pieces(&moved(SOURCE))?;
    let bytes = |is_old: bool| -> u64 {
        let chosen = pieces
            .iter()
            .filter(|it| before.contains(&it.id()) == is_old);
        chosen.map(|piece| piece.bytes()).sum()
    };
    let (old, new) = (bytes(true), bytes(false));
    ensure!(
        new > 0 && new < old / 10,
        "two entries have given {new} bytes of new pieces beside {old}"
    );
    Ok(())
}

pub(super) fn other_content_has_other_ids(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    write((&*engine, &mut Model::new()), SOURCE, 0..400, Some(0))?;
    let (copy, common) = (open_checkpoint(under_test, &*engine)?, ids(&*engine)?);
    write((&*engine, &mut Model::new()), SOURCE, 0..400, Some(1))?;
    write((&*copy, &mut Model::new()), SOURCE, 0..400, Some(2))?;
    let (own, other) = (ids(&*engine)?, ids(&*copy)?);
    ensure!(
        own != other
            && own
                .iter()
                .all(|id| common.contains(id) || !other.contains(id)),
        "two databases have one ID for different values"
    );
    Ok(())
}

pub(super) fn imported_pieces_read_as_their_range(under_test: &dyn EngineUnderTest) -> Checked {
    let ((source, model), target) = (source(under_test)?, open(under_test)?);
    let nothing = target.import_pieces(&moved(TARGET), &[])?;
    expect_in(&*nothing.snapshot()?, &Model::new(), "without pieces")?;
    let mut import = target.import_pieces(&moved(TARGET), &ids(&*source)?)?;
    for chunk in chunks(&*source)? {
        ensure!(
            import.snapshot().is_err(),
            "an import is read before its last chunk"
        );
        add(&mut *import, &chunk)?;
    }
    ensure!(import.cursor().is_none(), "an import asks for more chunks");
    expect_in(&*import.snapshot()?, &model, "in the import")?;
    expect(&*target, &Model::new(), "before the install")?;
    import.into_ingest()?.finish()?;
    expect(&*target, &model, "after the install")
}

pub(super) fn pieces_out_of_order_are_refused(under_test: &dyn EngineUnderTest) -> Checked {
    let ((source, _), target) = (source(under_test)?, open(under_test)?);
    let (ids, good) = (ids(&*source)?, chunks(&*source)?);
    for at in 1..good.len() {
        let (mut swapped, mut missing, mut repeated) = (good.clone(), good.clone(), good.clone());
        swapped.swap(at - 1, at);
        repeated.insert(at, missing.remove(at - 1));
        for (how, chunks) in [
            ("swapped", swapped),
            ("missing", missing),
            ("repeated", repeated),
        ] {
            let mut import = target.import_pieces(&moved(TARGET), &ids)?;
            let added = chunks.iter().try_for_each(|chunk| add(&mut *import, chunk));
            ensure!(
                matches!(added, Err(Error::Corrupt { .. })),
                "a chunk that is {how} gave {added:?}"
            );
        }
    }
    Ok(())
}
