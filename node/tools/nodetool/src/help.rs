//! The help of nodetool, which lists the commands in groups.

use clap::Command;

/// A heading, and the commands under it.
pub(crate) type Group = (&'static str, Vec<Command>);

/// Adds the commands. Left to itself, clap would list all of them under one heading.
pub(crate) fn with_groups<const N: usize>(nodetool: Command, groups: [Group; N]) -> Command {
    let all = groups.iter().flat_map(|(_, commands)| commands);
    let width = all.map(|one| one.get_name().len()).max().unwrap_or(0);
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, commands) in &groups {
        template += &format!("\n{heading}:\n");
        for command in commands {
            let about = command
                .get_about()
                .map(ToString::to_string)
                .unwrap_or_default();
            template += &format!("  {:width$}  {about}", command.get_name());
            let aliases = Vec::from_iter(command.get_visible_aliases());
            if !aliases.is_empty() {
                template += &format!(" [also: {}]", aliases.join(", "));
            }
            template.push('\n');
        }
    }
    template += "\nOptions:\n{options}{after-help}";
    nodetool
        .help_template(template)
        .after_help("`help COMMAND` prints the arguments of a command.")
        .subcommands(groups.into_iter().flat_map(|(_, commands)| commands))
}
