//! The credentials on the command line of `nodetool`.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, value_parser};
use node_api_types::{Credentials, TOKEN_DIGITS, is_jwt};

/// Reads a small text file.
pub type ReadFile<'r> = &'r dyn Fn(&Path) -> io::Result<String>;

pub(crate) fn arguments() -> [Arg; 4] {
    let option = |name: &'static str| Arg::new(name).long(name).global(true);
    let file = |name| option(name).value_parser(value_parser!(PathBuf));
    [
        option("username")
            .short('u')
            .help("Superuser name, for protected commands on a node with authentication"),
        option("password")
            .allow_hyphen_values(true)
            .help("Password of the superuser; also -pw"),
        file("password-file").help("File with one `name password` pair per line; also -pwf"),
        file("token-file").env("NODETOOL_TOKEN_FILE").help(
            "Authenticate with rest.token from the node's data directory, its api_token_file, or a superuser's OIDC token",
        ),
    ]
}

/// Spells out `-pw`, `-pwf` and the like, which would be read as one letter with a value.
pub fn with_long_flags(arguments: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut spelled: Vec<OsString> = Vec::new();
    for argument in arguments {
        let is_value = spelled.last().is_some_and(|last| last == "--password")
            || spelled.iter().any(|before| before == "--");
        let text = argument.to_str().filter(|_| !is_value).unwrap_or_default();
        let (flag, value) = text.split_at(text.find('=').unwrap_or(text.len()));
        spelled.push(match flag {
            "-pw" => format!("--password{value}").into(),
            "-pwf" => format!("--password-file{value}").into(),
            "-pr" => format!("--partitioner-range{value}").into(),
            "-st" => format!("--start-token{value}").into(),
            "-et" => format!("--end-token{value}").into(),
            "-hosts" => format!("--in-hosts{value}").into(),
            "-dc" => format!("--in-dc{value}").into(),
            "-local" => format!("--in-local-dc{value}").into(),
            "-full" => format!("--full{value}").into(),
            "-cf" => format!("--table{value}").into(),
            "-kt" | "-kc" => format!("--kt-list{value}").into(),
            "-sf" => "--skip-flush".into(),
            _ => argument,
        });
    }
    spelled
}

/// The credentials that the command line names, or what is wrong with it.
pub(crate) fn credentials(
    given: &ArgMatches,
    read_file: ReadFile<'_>,
) -> Result<Option<Credentials>, String> {
    let read = |path: &PathBuf| {
        let text =
            read_file(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        Ok::<_, String>(text.trim_start_matches('\u{feff}').to_owned())
    };
    let [role, password] = ["username", "password"].map(|name| given.get_one::<String>(name));
    let [passwords, token] =
        ["password-file", "token-file"].map(|name| given.get_one::<PathBuf>(name));
    // A name on the command line overrides the variable.
    let is_flag = given.value_source("token-file") == Some(ValueSource::CommandLine);
    let token = token.filter(|_| is_flag || role.is_none());
    let (role, password) = match (role, password, passwords, token) {
        (None, None, None, None) => return Ok(None),
        (None, None, None, Some(path)) => {
            let token = read(path)?.trim().to_owned();
            // A file that was named by mistake must not be sent anywhere.
            let is_rest_token =
                token.len() == TOKEN_DIGITS && token.bytes().all(|byte| byte.is_ascii_hexdigit());
            if !is_rest_token && !is_jwt(token.as_bytes()) {
                return Err(format!(
                    "{} does not contain a token; use rest.token from the node's data directory, or a file with an OIDC token alone",
                    path.display()
                ));
            }
            return Ok(Some(Credentials::Token(token)));
        }
        (Some(role), Some(password), None, None) => (role, password.clone()),
        (Some(role), None, Some(path), None) => {
            let password = password_of(role, &read(path)?).ok_or_else(|| {
                format!(
                    "{} has no line of the form `{role} <password>`",
                    path.display()
                )
            })?;
            (role, password)
        }
        _ => return Err("use -u with either -pw or -pwf, or --token-file alone".to_owned()),
    };
    if role.contains(':') {
        return Err(
            "HTTP Basic authentication does not allow a colon in the name; use --token-file"
                .to_owned(),
        );
    }
    Ok(Some(Credentials::Password {
        role: role.clone(),
        password: password.into(),
    }))
}

/// Looks into a file in the format of `jmxremote.password`.
fn password_of(role: &str, file: &str) -> Option<String> {
    file.split(['\n', '\r']).find_map(|line| {
        let rest = line.trim().strip_prefix(role)?;
        Some(rest.strip_prefix([' ', '\t'])?.trim_start().to_owned())
    })
}
