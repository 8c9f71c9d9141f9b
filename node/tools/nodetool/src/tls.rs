//! TLS to a node's REST API: the flags, which are those of the shell, and the remedies for a failed handshake.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, ArgMatches, value_parser};
use node_tls::{ClientFailure, CqlClientTls, PemFile, SYSTEM_BUNDLES, Verification};

use crate::login::ReadFile;

/// The variables do not begin with `MESSINA_`, because a node in the same environment would take them for its options.
pub(crate) fn arguments() -> [Arg; 5] {
    let option = |name: &'static str, variable: &'static str| {
        Arg::new(name).long(name).env(variable).global(true)
    };
    let file = |name, variable| {
        option(name, variable)
            .value_name("FILE")
            .value_parser(value_parser!(PathBuf))
    };
    [
        Arg::new("ssl").long("ssl").action(ArgAction::SetTrue).help("Connect with TLS; every other --ssl flag implies it").global(true),
        file("ssl-ca", "NODETOOL_SSL_CA").help("Trusted certificates, in PEM [default: the system's]"),
        file("ssl-cert", "NODETOOL_SSL_CERT").help("A client certificate, in PEM"),
        file("ssl-key", "NODETOOL_SSL_KEY").help("Its private key, in PEM"),
        option("ssl-verify", "NODETOOL_SSL_VERIFY")
            .value_name("MODE")
            .value_parser(["full", "ca", "none"])
            .help("Check the node's certificate and name, only its certificate, or nothing [default: full]"),
    ]
}

/// The TLS that the command line asks for, or what is wrong with it.
pub(crate) fn connector(
    given: &ArgMatches,
    read_file: ReadFile<'_>,
) -> Result<Option<CqlClientTls>, String> {
    let [authorities, certificate, key] =
        ["ssl-ca", "ssl-cert", "ssl-key"].map(|name| given.get_one::<PathBuf>(name));
    let text = |name: &str| given.get_one::<String>(name).map_or("", String::as_str);
    let mode = text("ssl-verify");
    let has_files = authorities.or(certificate).or(key).is_some();
    if !given.get_flag("ssl") && !has_files && mode.is_empty() {
        return Ok(None);
    }
    let verification = match mode {
        "none" => Verification::None,
        // Anyone can get a certificate from the system's authorities, for a name of their own.
        "ca" if authorities.is_none() => {
            return Err("--ssl-verify ca checks no name, so it needs the cluster's own authority; give --ssl-ca".to_owned());
        }
        "ca" => Verification::Chain,
        _ => Verification::Full,
    };
    let read = |path: &Path| {
        let name = path.display().to_string();
        match read_file(path) {
            Ok(contents) => Ok((name, contents)),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Err(format!("{name} is not text; convert it to PEM"))
            }
            Err(error) => Err(format!("cannot read {name}: {error}")),
        }
    };
    let authorities = match authorities {
        Some(path) => Some(read(path)?),
        None if verification == Verification::None => None,
        None => SYSTEM_BUNDLES
            .into_iter()
            .find_map(|path| read(Path::new(path)).ok()),
    };
    let identity = match (certificate, key) {
        (Some(certificate), Some(key)) => Some([read(certificate)?, read(key)?]),
        (None, None) => None,
        (Some(_), None) | (None, Some(_)) => {
            return Err(
                "give both --ssl-cert and --ssl-key; they can name the same file".to_owned(),
            );
        }
    };
    let tls = CqlClientTls::new(
        text("host"),
        verification,
        authorities.as_ref().map(borrowed),
        identity
            .as_ref()
            .map(|files| files.each_ref().map(borrowed)),
    )?;
    Ok(Some(tls))
}

fn borrowed((name, contents): &(String, String)) -> PemFile<'_> {
    (name.as_str(), contents.as_bytes())
}

/// The cause and the remedy, if TLS has failed in a way that another try would not change.
///
/// In TLS 1.3, a client learns that it is rejected only when it reads the response, so the cause can be inside an error of HTTP.
pub(crate) fn refusal(error: &(dyn Error + 'static)) -> Option<String> {
    let mut cause = error;
    let error = loop {
        match cause.downcast_ref::<io::Error>() {
            Some(error) => break error,
            None => cause = cause.source()?,
        }
    };
    let no_tls = "if the node has no api_encryption_options, connect without the --ssl flags and the NODETOOL_SSL variables";
    Some(match ClientFailure::of(error) {
        ClientFailure::Untrusted => {
            "the node's certificate is not trusted; give it, or the certificate of its CA, with --ssl-ca".to_owned()
        }
        ClientFailure::WrongName => {
            format!("{error}; give a name of the certificate with --host, or use --ssl-verify ca")
        }
        ClientFailure::OutsideValidity => {
            format!("{error}; renew the node's certificate, or set the clock of this machine")
        }
        ClientFailure::InvalidCertificate | ClientFailure::NoCertificate => {
            format!("{error}; replace the certificate in the node's api_encryption_options")
        }
        ClientFailure::HandshakeFailure => {
            format!("the node refused the handshake, and its log says why; {no_tls}")
        }
        ClientFailure::Alert(alert) => format!(
            "the node refused the handshake ({alert}), and its log says why; if it requires a client certificate, \
             give one that its truststore covers with --ssl-cert and --ssl-key"
        ),
        // A node of an older release answers a handshake with an error of HTTP.
        ClientFailure::Other if error.kind() == io::ErrorKind::InvalidData => {
            format!("the response is not TLS ({error}); {no_tls}")
        }
        ClientFailure::Other => return None,
    })
}

#[cfg(test)]
mod tests {
    use clap::Command;

    use super::*;

    fn connector_of(flags: &str) -> Result<Option<CqlClientTls>, String> {
        // The environment of the test must not count.
        let flags_only = arguments().map(|argument| argument.env(None::<&'static str>));
        let line = ["nodetool"].into_iter().chain(flags.split_whitespace());
        let given = Command::new("nodetool")
            .arg(Arg::new("host").long("host"))
            .args(flags_only)
            .get_matches_from(line);
        let read_file = |path: &Path| -> io::Result<String> {
            match path.to_str() {
                Some("empty") => Ok(String::new()),
                Some("binary") => Err(io::ErrorKind::InvalidData.into()),
                Some(_) | None => Err(io::ErrorKind::NotFound.into()),
            }
        };
        connector(&given, &read_file)
    }

    #[test]
    fn any_flag_turns_tls_on() {
        assert!(connector_of("").unwrap().is_none());
        for flags in ["--ssl", "--ssl-verify none", "--ssl-verify full"] {
            assert!(connector_of(flags).unwrap().is_some(), "{flags}");
        }
    }

    #[test]
    fn unusable_flags_are_refused_with_the_remedy() {
        for (flags, expected) in [
            ("--ssl-verify ca", "give --ssl-ca"),
            ("--ssl-cert empty", "give both"),
            ("--ssl-key empty", "give both"),
            ("--ssl-ca absent", "cannot read absent"),
            ("--ssl-ca binary", "convert it to PEM"),
            ("--ssl-ca empty", "is not a PEM certificate"),
        ] {
            let why = connector_of(flags).unwrap_err();
            assert!(why.contains(expected), "{flags}: {why}");
        }
    }

    #[test]
    fn a_lost_connection_is_no_refusal() {
        assert_eq!(
            refusal(&io::Error::from(io::ErrorKind::ConnectionReset)),
            None
        );
        assert_eq!(refusal(&std::fmt::Error), None);
        let why = refusal(&io::Error::from(io::ErrorKind::InvalidData)).unwrap();
        assert!(why.contains("connect without the --ssl flags"), "{why}");
    }
}
