//! Renamed injection points. Both names work wherever a point is looked up by name.

/// The name that a point is declared with, which released versions knew, and its current name.
pub const ALIASES: &[(&str, &str)] = &[
    ("group0_keep_before", "group0_persist_before"),
    ("group0_keep_after", "group0_persist_after"),
    ("hand_over_asks", "intranode_migration_request"),
    ("hand_over_seals", "intranode_migration_seal"),
    ("hand_over_answers", "intranode_migration_response"),
    ("hand_over_ends", "intranode_migration_finish"),
    ("rpc_send_versions", "rpc_send_mutation_read"),
    ("rpc_receive_versions", "rpc_receive_mutation_read"),
    ("clock_looks", "clock_tick"),
];

/// The declared name of the point that `name` refers to.
pub(super) fn declared_name(name: &str) -> &str {
    let alias = ALIASES.iter().find(|(_, current)| *current == name);
    alias.map_or(name, |(declared, _)| declared)
}

/// All names of the point that is declared as `declared`, the current one first.
pub fn names(declared: &'static str) -> impl Iterator<Item = &'static str> {
    let aliases = ALIASES
        .iter()
        .filter(move |(former, _)| *former == declared);
    aliases.map(|(_, current)| *current).chain([declared])
}

#[cfg(test)]
mod tests {
    use crate::injection::{Action, InjectionPoint, Injections, Parameters, Times};

    #[test]
    fn an_enabled_point_has_the_name_that_enabled_it() {
        let injections = Injections::new();
        injections.register(&[InjectionPoint::new("clock_looks", "")]);
        for name in ["clock_looks", "clock_tick"] {
            let enabled = injections.enable(name, Action::Fail, Times::Always, Parameters::new());
            enabled.unwrap();
            let names = injections.list().into_iter().map(|state| state.enabled_as);
            assert_eq!(Vec::from_iter(names), [Some(name.to_owned())]);
        }
    }
}
