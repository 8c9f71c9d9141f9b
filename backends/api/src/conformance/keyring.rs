//! C45 and C46: databases that are opened with a keyring.

use std::sync::Arc;

use encryption::Keyring;

use super::engine_under_test::EngineUnderTest;
use super::fixtures::{Checked, can, contents, expect, open, put_numbers, settle};
use super::report::{Failure, ensure};
use crate::capability::Capability;
use crate::engine::{Engine, Unencrypted};
use crate::error::Error;
use crate::gc::KeepAll;
use crate::open::OpenOptions;

/// Opens the `n`-th database.
fn open_keyed(
    under_test: &dyn EngineUnderTest,
    n: u32,
    keyring: Option<&Arc<Keyring>>,
) -> Result<Arc<dyn Engine>, Error> {
    let options = OpenOptions::new(under_test.directory(n));
    let factory = under_test.factory();
    factory.open_with_keyring(&options, Arc::new(KeepAll), keyring.cloned())
}

pub(super) fn a_keyring_encrypts_what_was_in_the_clear(
    under_test: &dyn EngineUnderTest,
) -> Checked {
    let (engine, keyring) = (open(under_test)?, Arc::new(Keyring::seeded(1)));
    put_numbers(&*engine, 0..1_000, 0, 200)?;
    put_numbers(&*engine, 500..600, 1, 200)?;
    let plain = engine.unencrypted();
    ensure!(
        plain.files > 0 && plain.bytes > 0,
        "without a keyring, {plain:?} is in the clear"
    );
    engine.close()?;
    drop(engine);
    let engine = open_keyed(under_test, 0, Some(&keyring))?;
    put_numbers(&*engine, 550..650, 2, 200)?;
    let (model, mixed) = (contents(&*engine.snapshot())?, engine.unencrypted());
    ensure!(
        mixed.bytes <= plain.bytes,
        "{plain:?} has grown to {mixed:?}"
    );
    settle(&*engine)?;
    let left = engine.unencrypted();
    ensure!(
        left == Unencrypted::default(),
        "compactions have left {left:?}"
    );
    expect(&*engine, &model, "after the rewrite")
}

pub(super) fn only_its_keyring_opens_a_database(under_test: &dyn EngineUnderTest) -> Checked {
    let [keyring, other] = [1, 2].map(|seed| Arc::new(Keyring::seeded(seed)));
    let engine = open_keyed(under_test, 0, Some(&keyring))?;
    put_numbers(&*engine, 0..100, 0, 100)?;
    let rotation = keyring
        .rotated()
        .and_then(|rotated| keyring.adopt(&rotated));
    rotation.map_err(|error| Failure::broken(error.to_string()))?;
    put_numbers(&*engine, 50..150, 1, 100)?;
    let model = contents(&*engine.snapshot())?;
    let has_checkpoint = can(under_test, Capability::Checkpoints);
    if has_checkpoint {
        engine.checkpoint(&under_test.directory(1))?;
    }
    engine.close()?;
    drop(engine);
    let outdated = Arc::new(Keyring::seeded(1));
    for n in 0..=u32::from(has_checkpoint) {
        for wrong in [None, Some(&other), Some(&outdated)] {
            let refusal = open_keyed(under_test, n, wrong).err();
            ensure!(
                refusal.as_ref().is_some_and(Error::is_wrong_key),
                "an open with {wrong:?} gave {refusal:?}"
            );
        }
        let engine = open_keyed(under_test, n, Some(&keyring))?;
        expect(&*engine, &model, "after the refusals")?;
    }
    Ok(())
}
