//! Resolution of host names to addresses.

#[cfg(feature = "simulation")]
mod sim;

use std::fmt;
use std::io;
use std::net::{IpAddr, ToSocketAddrs as _};

#[cfg(feature = "simulation")]
pub use sim::SimResolver;

/// Knows the addresses of hosts. Use [`Env::resolve`](crate::Env::resolve), which keeps no thread waiting.
pub trait Resolver: Send + Sync + fmt::Debug {
    /// The addresses of a host, in the order in which they should be tried. Blocks its thread until there is an answer,
    /// or until the resolver gives up.
    ///
    /// # Errors
    /// Nobody knows the host, or nobody answers.
    fn addresses(&self, name: &str) -> io::Result<Vec<IpAddr>>;
}

/// Host lookup through the machine's hosts table and name servers.
#[derive(Debug)]
pub struct SystemResolver;

impl Resolver for SystemResolver {
    fn addresses(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        let sockets = (name, 0).to_socket_addrs()?;
        Ok(sockets.map(|socket| socket.ip()).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::deadline::Deadline;
    use crate::sim_machine::SimMachine;
    use crate::simulation::run;
    use crate::spawn::SimSpawnOptions;

    #[test]
    fn an_address_is_a_host_too() {
        let address: IpAddr = "127.0.0.2".parse().unwrap();
        assert_eq!(SystemResolver.addresses("127.0.0.2").unwrap(), [address]);
    }

    #[test]
    fn hosts_move_and_answers_have_a_deadline() {
        run(async {
            let mut machine = SimMachine::new(1, SimSpawnOptions::default());
            let env = machine.boot();
            let soon = || Deadline::after(Duration::from_secs(1));
            let unknown = env.resolve("db1", soon()).await.unwrap_err();
            assert_eq!(unknown.kind(), io::ErrorKind::NotFound);
            for address in ["10.0.0.1", "10.0.0.2"] {
                let address = [address.parse().unwrap()];
                machine.resolver.set("db1", &address);
                assert_eq!(env.resolve("db1", soon()).await.unwrap(), address);
            }
            let late = env.resolve("db1", Deadline::after(Duration::ZERO));
            assert_eq!(late.await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        });
    }
}
