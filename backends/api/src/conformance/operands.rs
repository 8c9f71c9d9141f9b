//! C36 to C39: operands, partial values and properties.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::engine_under_test::{EngineUnderTest, FaultKind};
use super::fixtures::{
    Checked, Model, expect, expect_in, faults, ingest, key, needs, open, open_with, put_numbers,
    settle, shown, some, value,
};
use super::report::ensure;
use super::token_hooks::{DELETED, REPLACING, TokenHooks};
use crate::capability::Capability;
use crate::engine::{CompactionGoal, Engine, Progress};
use crate::error::Error;
use crate::gc::Gc;
use crate::merge::{Age, OtherVersions};
use crate::open::OpenOptions;

/// The keys that the rounds change.
const KEYS: u32 = 120;

/// Puts a large run below all others, so that compactions of the small ones leave it out.
fn put_base(engine: &dyn Engine) -> Checked<Model> {
    let model = Model::from_iter((0..KEYS).flat_map(|number| {
        let filler = [key(number), b"-filler".to_vec()].concat();
        // Its bytes are none of the tokens.
        let bytes = value(number, 0, 600).into_iter().map(|b| b & 0x3f | 0x80);
        [(key(number), vec![0]), (filler, bytes.collect())]
    }));
    let puts = model.iter().map(|(k, v)| (k.clone(), Some(v.clone())));
    ingest(engine, &puts.collect())?;
    engine.compact(CompactionGoal::Everything)?;
    Ok(model)
}

/// Ingests a mix of operands, puts and deletes, each with `token` as its value.
fn play_round(engine: &dyn Engine, model: &Mutex<Model>, token: u8, replaces: bool) -> Checked {
    let mut batch = engine.ingest()?;
    let mut model = model.lock();
    for number in 0..KEYS {
        let key = key(number);
        let choice = value(number, token.into(), 40).last().copied().unwrap_or(0);
        match choice % 16 {
            0 => {
                batch.put(&key, &[token])?;
                model.insert(key, vec![token]);
            }
            1 => {
                batch.delete(&key)?;
                model.remove(&key);
            }
            2 if replaces => {
                batch.merge(&key, &[REPLACING, token])?;
                model.insert(key, vec![REPLACING, token]);
            }
            2..9 => {
                batch.merge(&key, &[token])?;
                model.entry(key).or_default().push(token);
            }
            _ => {}
        }
    }
    drop(model);
    batch.finish()?;
    Ok(())
}

pub(super) fn operands_agree_with_a_model(under_test: &dyn EngineUnderTest) -> Checked {
    let mut engine = open_with(under_test, TokenHooks::keeping())?;
    let model = Mutex::new(put_base(&*engine)?);
    for token in 1..=24 {
        let (snapshot, before) = (engine.snapshot(), model.lock().clone());
        play_round(&*engine, &model, token, true)?;
        match token % 12 {
            0 => drop(engine.compact(CompactionGoal::Everything)?),
            1..4 => {}
            _ => drop(engine.compact(CompactionGoal::Due)?),
        }
        expect_in(&*snapshot, &before, "a snapshot from before the operands")?;
        drop(snapshot);
        if token % 7 == 0 {
            engine.close()?;
            drop(engine);
            engine = open_with(under_test, TokenHooks::keeping())?;
        }
        let model = model.lock();
        expect(&*engine, &model, &format!("round {token}"))?;
        let keys = Vec::from_iter((0..KEYS).map(key));
        let mut found = Vec::new();
        let borrowed = Vec::from_iter(keys.iter().map(Vec::as_slice));
        engine.snapshot().multi_get(&borrowed, &mut found)?;
        let expected = keys.iter().map(|key| some(model.get(key)?));
        ensure!(
            found.into_iter().eq(expected),
            "round {token}: multi_get gives other values"
        );
    }
    Ok(())
}

pub(super) fn operands_need_an_operator(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open_with(under_test, TokenHooks::keeping())?;
    for token in [1, 2] {
        merge_numbers(&*engine, 0..1, token)?;
    }
    engine.close()?;
    drop(engine);
    let engine = open(under_test)?;
    let read = engine.get(&key(0));
    ensure!(read.is_err(), "operands were read as {read:?}");
    let mut batch = engine.ingest()?;
    ensure!(batch.merge(&key(0), &[3]).is_err(), "an operand was taken");
    drop(batch);
    // Whether this fails or not, it must not choose one of the operands.
    drop(engine.compact(CompactionGoal::Everything));
    engine.close()?;
    drop(engine);
    let read = open_with(under_test, TokenHooks::keeping())?.get(&key(0))?;
    ensure!(read == some(&[1, 2]), "the operands became {read:?}");
    Ok(())
}

fn merge_numbers(engine: &dyn Engine, numbers: std::ops::Range<u32>, token: u8) -> Checked {
    let mut batch = engine.ingest()?;
    for number in numbers {
        batch.merge(&key(number), &[token])?;
    }
    batch.finish()?;
    Ok(())
}

pub(super) fn operands_do_not_mend_damage(under_test: &dyn EngineUnderTest) -> Checked {
    needs(under_test, Capability::Salvage)?;
    let faults = faults(under_test, FaultKind::FlipByte)?;
    let mut losses = 0;
    for seed in 0..6 {
        let options = OpenOptions::new(under_test.directory(seed));
        let open = || under_test.factory().open(&options, TokenHooks::keeping());
        let engine = open()?;
        put_numbers(&*engine, 0..200, 0, 200)?;
        engine.close()?;
        drop(engine);
        let is_damaged = faults.flip_byte(&options.directory, seed.into());
        ensure!(is_damaged, "seed {seed}: nothing to damage");
        let engine = match open() {
            Ok(engine) => engine,
            Err(Error::Corrupt { .. } | Error::Format { .. } | Error::Io { .. }) => continue,
            Err(other) => return Err(other.into()),
        };
        let unreadable = || Vec::from_iter((0..200).filter(|n| engine.get(&key(*n)).is_err()));
        drop(unreadable());
        // Some steps may fail before the damage is out of the way.
        let is_idle = |_| matches!(engine.compact(CompactionGoal::Due), Ok(Progress::Idle));
        ensure!((0..200).any(is_idle), "seed {seed}: compactions never end");
        let lost = unreadable();
        losses += lost.len();
        let mut operands = Vec::new();
        for token in 1..=6 {
            merge_numbers(&*engine, 0..200, token)?;
            operands.push(token);
            match token {
                4 => drop(settle(&*engine)?),
                5 => drop(engine.compact(CompactionGoal::Everything)?),
                _ => {}
            }
            expect_losses(&*engine, &lost, &operands)?;
        }
        put_numbers(&*engine, 0..200, 1, 20)?;
        merge_numbers(&*engine, 0..200, 7)?;
        for number in lost {
            ensure!(
                engine.get(&key(number))? == some(&[value(number, 1, 20), vec![7]].concat()),
                "seed {seed}: key {number} after a put and an operand"
            );
        }
    }
    ensure!(losses > 0, "no key was lost in any round");
    Ok(())
}

/// The `lost` keys stay unreadable, and all others are whole.
fn expect_losses(engine: &dyn Engine, lost: &[u32], operands: &[u8]) -> Checked {
    let (snapshot, survivors) = (engine.snapshot(), engine.survivors());
    for number in 0..200 {
        let read = snapshot.get(&key(number));
        let whole = some(&[&value(number, 0, 200), operands].concat());
        if !lost.contains(&number) {
            ensure!(read? == whole, "key {number} beside lost ones");
            continue;
        }
        ensure!(
            matches!(read, Err(Error::Lost { .. })),
            "the lost key {number} gave {read:?} after the operands {operands:?}"
        );
        let since = snapshot.get_since_loss(&key(number))?;
        ensure!(
            since == some(operands),
            "key {number} has {since:?} since its loss, not {operands:?}"
        );
        let left = survivors.get(&key(number))?;
        ensure!(
            left == some(operands) || left == whole,
            "{left:?} survives of key {number}"
        );
    }
    Ok(())
}

/// Checks what `others` says against the key's live tokens, and drops some of those in `value`.
fn visit_tokens(live: &mut Vec<u8>, value: &[u8], others: &mut dyn OtherVersions, drops: u8) -> Gc {
    let (Some(first), Some(last)) = (value.first(), value.last()) else {
        return Gc::Keep;
    };
    // A newer put or delete may hide the whole value.
    if live.contains(first) {
        for token in live.iter().filter(|token| !value.contains(token)) {
            assert!(token < first || token > last, "{value:?} lacks {token}");
            let age = if token < first {
                Age::Older
            } else {
                Age::Newer
            };
            assert!(
                others.any(age, &mut |properties| properties.contains(token)),
                "the {age:?} version {token} of {value:?} was missed"
            );
        }
    }
    match drops {
        0 => {
            live.retain(|token| !value.contains(token));
            Gc::Remove
        }
        1 if first != last => {
            live.retain(|token| token != first);
            Gc::Replace(value.iter().skip(1).copied().collect())
        }
        _ => Gc::Keep,
    }
}

pub(super) fn hooks_act_on_partial_values(under_test: &dyn EngineUnderTest) -> Checked {
    let model = Arc::new(Mutex::new(Model::new()));
    let visits = Arc::new(Mutex::new(BTreeMap::<Vec<u8>, u8>::new()));
    let (tokens, counts) = (Arc::clone(&model), Arc::clone(&visits));
    let hooks = TokenHooks::visiting(move |key, value, others| {
        let mut model = tokens.lock();
        if model.is_empty() || key.ends_with(b"filler") {
            return Gc::Keep;
        }
        let mut counts = counts.lock();
        let count = counts.entry(key.to_vec()).or_default();
        *count = count.wrapping_add(1);
        let drops = key.last().map_or(0, |digit| digit.wrapping_add(*count) % 5);
        let verdict = visit_tokens(model.entry(key.to_vec()).or_default(), value, others, drops);
        model.retain(|_, live| !live.is_empty());
        verdict
    });
    let engine = open_with(under_test, hooks)?;
    let base = put_base(&*engine)?;
    *model.lock() = base;
    for token in 1..=40 {
        play_round(&*engine, &model, token, false)?;
        // Runs pile up at times, so that a step has newer ones beside it.
        if token % 10 > 5 {
            engine.compact(CompactionGoal::Due)?;
            expect(&*engine, &model.lock(), &format!("round {token}"))?;
        }
    }
    engine.compact(CompactionGoal::Everything)?;
    ensure!(!visits.lock().is_empty(), "no hook was ever called");
    expect(&*engine, &model.lock(), "after a whole compaction")
}

pub(super) fn properties_cover_every_entry(under_test: &dyn EngineUnderTest) -> Checked {
    let mut engine = open_with(under_test, TokenHooks::keeping())?;
    let model = Mutex::new(put_base(&*engine)?);
    for token in 1..=9 {
        play_round(&*engine, &model, token, false)?;
        let mut batch = engine.ingest()?;
        batch.delete(&key(7))?;
        batch.finish()?;
        model.lock().remove(&key(7));
        if token % 3 == 1 {
            expect_tokens(&*engine, &key(7), &[DELETED])?;
        } else if token % 3 == 2 {
            settle(&*engine)?;
        } else {
            engine.close()?;
            drop(engine);
            engine = open_with(under_test, TokenHooks::keeping())?;
        }
        for number in 0..KEYS {
            let tokens = model.lock().get(&key(number)).cloned();
            expect_tokens(&*engine, &key(number), &tokens.unwrap_or_default())?;
        }
    }
    Ok(())
}

/// The SSTables around a key have all these tokens among their properties.
fn expect_tokens(engine: &dyn Engine, key: &[u8], tokens: &[u8]) -> Checked {
    let (mut seen, mut runs) = (Vec::new(), Vec::new());
    let end = [key, &[0]].concat();
    let has_properties = engine
        .snapshot()
        .visit_sstables(key, &end, &mut |run, sstable| {
            if (sstable.first_key..=sstable.last_key).contains(&key) {
                seen.extend_from_slice(sstable.properties);
                runs.push(run);
            }
        });
    ensure!(has_properties, "the engine keeps no properties");
    ensure!(
        tokens.iter().all(|token| seen.contains(token)),
        "the properties around {} lack one of {tokens:?}",
        shown(key)
    );
    runs.sort_unstable();
    ensure!(
        runs.is_sorted_by(|a, b| a < b),
        "two SSTables of one run span {}",
        shown(key)
    );
    Ok(())
}
