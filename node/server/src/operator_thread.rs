//! REST and metrics on a thread of their own: however large a page is that an operator asks for, control and clients do not
//! wait for it.

use std::net::TcpListener;
use std::pin::Pin;
use std::sync::Arc;

use node_api::{Limits, Services, metrics_router, router, serve};
use node_env::{Env, LoopHandle};
use tokio_util::sync::CancellationToken;

use crate::boot::{BootContext as _, BootError};

/// Serves where there are listeners, until `closing` is cancelled.
pub(crate) fn serve_operators(
    env: &Env,
    services: Services,
    api: Option<TcpListener>,
    metrics: Option<TcpListener>,
    closing: CancellationToken,
) -> Result<LoopHandle, BootError> {
    if let Some(listener) = &api {
        let address = listener.local_addr().doing("look up the address of REST")?;
        if !address.ip().is_loopback() && services.guard.is_some() {
            tracing::warn!(
                %address,
                "REST has no TLS: passwords and tokens that are sent to it can be read on the network; set api_address to \
                 127.0.0.1, or put a proxy with TLS before it"
            );
        } else if !address.ip().is_loopback() {
            tracing::warn!(
                %address,
                "whoever reaches the REST interface can administrate this node; set api_address to 127.0.0.1, or let a \
                 firewall say who may connect"
            );
        }
    }
    let start = move || {
        let operator = Arc::clone(&services.admin);
        let asked = router(services, Limits::default());
        let work = async move {
            let (scraping, stop) = (registered("metrics", metrics), closing.clone());
            let scraped = async {
                if let Some(listener) = scraping {
                    let scraped = metrics_router(operator, Limits::default());
                    serve("metrics", listener, scraped, stop).await;
                }
            };
            let asking = registered("REST", api);
            let asked = async {
                if let Some(listener) = asking {
                    serve("REST", listener, asked, closing).await;
                }
            };
            tokio::join!(scraped, asked);
        };
        Box::pin(work) as Pin<Box<_>>
    };
    Ok(env.spawn.shard("operator", Box::new(start)))
}

/// The listener on the runtime of this thread. Clients can be served without it, so its failure is no reason to end.
fn registered(name: &str, listener: Option<TcpListener>) -> Option<tokio::net::TcpListener> {
    let registered = tokio::net::TcpListener::from_std(listener?);
    registered
        .inspect_err(|error| tracing::error!(name, %error, "cannot be served"))
        .ok()
}
