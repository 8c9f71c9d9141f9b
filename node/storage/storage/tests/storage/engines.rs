//! Runs a test on both engines.

use std::cell::Cell;

use backend_memory::EngineKind;

thread_local! {
    static ENGINE: Cell<Option<EngineKind>> = const { Cell::new(None) };
}

/// The engine of a new world: `memory`, unless the test or `MESSINA_SIM_ENGINE` names another.
pub(crate) fn of_this_test() -> EngineKind {
    let chosen = ENGINE.get().or_else(EngineKind::from_env);
    chosen.unwrap_or(EngineKind::Memory)
}

/// Calls `test`, whose new worlds get this engine.
pub(crate) fn run_on(engine: EngineKind, test: impl FnOnce()) {
    let before = ENGINE.replace(Some(engine));
    test();
    ENGINE.set(before);
}

/// Repeats tests of the module on `sstable`. A test with cases is given as `name = function(case)`.
macro_rules! also_on_sstable {
    ($($name:ident $(= $function:ident($($case:expr),*))?),+ $(,)?) => {
        mod on_sstable {
            $(#[test]
            fn $name() {
                let test = || also_on_sstable!(@call $name $($function($($case),*))?);
                crate::engines::run_on(backend_memory::EngineKind::Sstable, test);
            })+
        }
    };
    (@call $name:ident) => { super::$name() };
    (@call $name:ident $function:ident($($case:expr),*)) => { super::$function($($case),*) };
}
