//! `/messina/cidr_groups`: the networks that `ACCESS FROM CIDRS` refers to.

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use super::storage_service::finished;

const NAME: Parameter = Parameter::required("name", "the name of the group");

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/messina/cidr_groups",
        "the networks of each CIDR group",
        Handler::Sync(|services, _| json(services.admin().roles().cidr_groups())),
    ),
    Endpoint::post(
        "/messina/cidr_groups",
        "creates a CIDR group, or replaces its networks",
        Handler::Waiting(set),
    )
    .with(&[
        NAME,
        Parameter::required(
            "cidrs",
            "networks such as `10.1.0.0/16`, separated by commas",
        ),
    ]),
    Endpoint::delete(
        "/messina/cidr_groups",
        "drops a CIDR group; the roles that name it stay restricted",
        Handler::Waiting(set),
    )
    .with(&[NAME]),
    Endpoint::get(
        "/messina/cidr_groups/lookup",
        "the CIDR groups with the longest prefix that matches an address",
        Handler::Sync(|services, arguments| {
            let address = arguments.required_as("address")?;
            json(services.admin().roles().cidr_groups_of(address))
        }),
    )
    .with(&[Parameter::required("address", "an IPv4 or IPv6 address")]),
];

fn set(services: &Services, arguments: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let cidrs = arguments
        .optional("cidrs")
        .map(|text| text.split(',').collect());
    match arguments.required("name") {
        Ok(name) => services
            .admin()
            .roles()
            .set_cidr_group(name, cidrs)
            .map(finished)
            .boxed(),
        Err(error) => ready(Err(error)).boxed(),
    }
}
