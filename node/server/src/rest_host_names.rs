//! The host names under which a REST API on a loopback address shows keys, schemas, statements, clients and options.

use std::fs::read_to_string;
use std::sync::Arc;

use node_config::Config;

/// `None` on other addresses, where the node cannot know by which names its operators reach it.
pub(crate) fn rest_host_names(config: &Config) -> Option<Arc<[String]>> {
    config
        .api()
        .filter(|(address, _)| address.to_canonical().is_loopback())?;
    Some(known_host_names(config).into())
}

/// The configured names, and those of the machine.
pub(crate) fn known_host_names(config: &Config) -> Vec<String> {
    let own = platform::host_name();
    let hosts = read_to_string("/etc/hosts").unwrap_or_default();
    let configured = config.options.api_host_names.0.iter().map(String::as_str);
    let names = configured
        .chain(config.host_names())
        .chain(machine_names(&own, &hosts));
    names.map(str::to_owned).collect()
}

/// Its name, that name without the domain, and their aliases in the table of hosts, which has what `hostname -f` prints.
fn machine_names<'n>(own: &'n str, hosts: &'n str) -> Vec<&'n str> {
    let own = [own, own.split('.').next().unwrap_or(own)];
    let lines = hosts.lines().filter_map(|line| line.split('#').next());
    let aliases = lines
        .map(|line| line.split_whitespace().skip(1))
        .filter(|names| names.clone().any(|name| own.contains(&name)));
    own.into_iter().chain(aliases.flatten()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_has_the_names_on_its_lines_of_the_table_of_hosts() {
        let hosts =
            "127.0.0.1 localhost\n127.0.1.1\tdb1.example.com db1 # old\n10.0.0.2 db2 # not db1\n";
        assert_eq!(
            machine_names("db1.lan", hosts),
            ["db1.lan", "db1", "db1.example.com", "db1"]
        );
    }
}
