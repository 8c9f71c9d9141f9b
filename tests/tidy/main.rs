//! The rules that no compiler checks: which crate may know which, how long a file may be, which words and calls are banned, who has a module doc.
//!
//! Each rule is a function from the tree to a list of findings; a finding names the file, the line and the remedy.

mod bugs;
mod builds;
mod changelog;
mod cycles;
mod edges;
mod exempt_cycles;
mod guarantees;
mod layers;
mod log_messages;
mod methods;
mod modules;
mod paths;
mod platform;
mod source;
mod system_tables;
mod tokens;
mod tree;

use tree::Tree;

/// Fails with every finding of a rule, one a line.
fn check(rule: impl Fn(&Tree) -> Vec<String>) {
    let findings = rule(&Tree::load());
    assert!(
        findings.is_empty(),
        "{} findings:\n{}",
        findings.len(),
        findings.join("\n")
    );
}

#[test]
fn crates_use_only_what_the_architecture_allows() {
    check(edges::forbidden_edges);
}

#[test]
fn no_crate_depends_on_a_higher_layer() {
    check(layers::upward_dependencies);
}

#[test]
fn the_picture_of_the_layers_shows_every_crate() {
    check(layers::outdated_picture);
}

#[test]
fn named_paths_exist() {
    check(paths::stale_paths);
}

#[test]
fn every_guarantee_names_checks_that_exist() {
    check(guarantees::unchecked_promises);
}

#[test]
fn storage_knows_neither_cluster_features_nor_system_tables() {
    check(edges::cluster_below_storage);
}

#[test]
fn only_the_tools_of_cql_use_tokio() {
    check(edges::impure_cql);
}

#[test]
fn no_library_depends_on_the_templates_of_clients() {
    check(edges::users_of_templates);
}

#[test]
fn wrapped_libraries_are_named_by_one_crate() {
    check(edges::leaked_libraries);
}

#[test]
fn every_outside_dependency_is_versioned_once() {
    check(edges::unshared_versions);
}

#[test]
fn the_top_level_is_fixed() {
    check(tree::foreign_top_level);
}

#[test]
fn each_release_opens_with_a_few_highlights() {
    check(changelog::missing_highlights);
}

#[test]
fn modules_stand_beside_their_folders() {
    check(modules::old_module_form);
}

#[test]
fn imports_have_one_order() {
    check(modules::unordered_imports);
}

#[test]
fn no_cycle_has_more_than_two_files() {
    check(cycles::cycles);
}

#[test]
fn top_level_modules_form_no_cycle() {
    check(cycles::module_cycles);
}

#[test]
fn the_list_of_exempt_cycles_only_shrinks() {
    check(exempt_cycles::added_exemptions);
}

#[test]
fn a_type_has_impl_blocks_in_few_files() {
    check(cycles::scattered_types);
}

#[test]
fn warnings_put_no_data_into_bug_reports() {
    check(log_messages::unreviewed_messages);
}

#[test]
fn files_are_short() {
    check(source::long_files);
}

#[test]
fn functions_are_short() {
    check(source::long_functions);
}

#[test]
fn every_file_says_what_it_is() {
    check(source::missing_module_docs);
}

#[test]
fn banned_words_are_absent() {
    check(source::banned_words);
}

#[test]
fn booleans_are_asked_with_if() {
    check(source::matched_booleans);
}

#[test]
fn io_goes_through_the_simulated_interfaces() {
    check(source::banned_calls);
}

#[test]
fn only_one_crate_depends_on_the_operating_system() {
    check(platform::unportable_calls);
}

#[test]
fn system_tables_are_touched_through_accessors() {
    check(system_tables::bypassed_accessors);
}

#[test]
fn shipped_code_includes_only_files_of_its_crate() {
    check(source::foreign_includes);
}

#[test]
fn every_injected_bug_is_used_and_tested() {
    check(bugs::unproven_bugs);
}

#[test]
fn no_test_is_switched_off() {
    check(source::ignored_tests);
}

#[test]
fn the_production_profiles_optimise_every_crate() {
    check(builds::weakened_profiles);
}

#[test]
fn a_crate_has_one_integration_test_program() {
    check(builds::separate_test_programs);
}

#[test]
fn no_manifest_hides_a_test() {
    check(builds::hidden_tests);
}
