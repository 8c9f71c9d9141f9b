//! The user and the roles that the claims of a verified token stand for.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use node_config::OidcIssuer;
use serde_json::Value;

use super::error::{TokenError, quoted};

const NAME_BYTES_MAX: usize = 512;

pub(super) struct Claims(pub(super) Value);

/// Follows a path whose names may have dots themselves, as in `kubernetes.io.namespace`. The longest name wins.
fn find<'v>(object: &'v Value, path: &str) -> Option<&'v Value> {
    object.get(path).or_else(|| {
        path.rmatch_indices('.').find_map(|(at, _)| {
            let (name, rest) = path.split_at(at);
            find(object.get(name)?, rest.strip_prefix('.')?)
        })
    })
}

impl Claims {
    /// The texts of a claim that is one value or a list of values. A missing claim has none.
    fn values(&self, claim: &str) -> Result<BTreeSet<String>, TokenError> {
        let values = match find(&self.0, claim) {
            None | Some(Value::Null) => &[],
            Some(Value::String(scopes)) if matches!(claim, "scope" | "scp") => {
                return Ok(scopes.split(' ').map(str::to_owned).collect());
            }
            Some(Value::Array(values)) => values.as_slice(),
            Some(one) => std::slice::from_ref(one),
        };
        let text = |value: &Value| match value {
            Value::String(text) => Ok(text.clone()),
            Value::Bool(_) | Value::Number(_) => Ok(value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => {
                Err(TokenError::Claim(claim.to_owned()))
            }
        };
        values.iter().map(text).collect()
    }

    fn require(&self, claim: &str, value: &str) -> Result<(), TokenError> {
        let is_met = self.values(claim)?.contains(value);
        is_met
            .then_some(())
            .ok_or_else(|| TokenError::Claim(claim.to_owned()))
    }

    fn name(&self, claim: &str) -> Result<&str, TokenError> {
        // Many issuers let users enter any address.
        if claim == "email" {
            self.require("email_verified", "true")?;
        }
        find(&self.0, claim)
            .and_then(Value::as_str)
            .filter(|name| {
                (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control)
            })
            .ok_or_else(|| TokenError::Claim(claim.to_owned()))
    }

    /// The claim `exp`, in seconds since 1970.
    pub(super) fn expiry(&self) -> u64 {
        let seconds = self.0.get("exp").and_then(Value::as_f64);
        let expiry = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        expiry.unwrap_or_default().as_secs()
    }

    /// The user's name and at least one role.
    pub(super) fn user(&self, options: &OidcIssuer) -> Result<(String, Vec<Arc<str>>), TokenError> {
        // A logout token has the issuer and audience of a login, and `cnf` demands a proof that a password cannot carry.
        if self.0.get("events").is_some_and(Value::is_object) || self.0.get("cnf").is_some() {
            return Err(TokenError::NotBearer);
        }
        for (claim, value) in &options.required_claims {
            self.require(claim, value)?;
        }
        let (name, claim) = (self.name(&options.username_claim)?, &options.groups_claim);
        let groups = if options.group_roles.0.is_empty() {
            BTreeSet::new()
        } else if self
            .0
            .get("_claim_names")
            .is_some_and(|omitted| omitted.get(claim).is_some())
        {
            return Err(TokenError::GroupsOmitted);
        } else {
            self.values(claim)?
        };
        let of_user = options.user_roles.0.iter().filter(|(user, _)| user == name);
        let of_groups = options
            .group_roles
            .0
            .iter()
            .filter(|(group, _)| groups.contains(group));
        let roles = BTreeSet::from_iter(of_user.chain(of_groups).flat_map(|(_, roles)| roles));
        if roles.is_empty() {
            return Err(TokenError::NoRole {
                user: quoted(name),
                groups: groups.len(),
                claim: claim.clone(),
            });
        }
        let roles = roles.into_iter().map(|role| Arc::from(role.as_str()));
        Ok((
            format!("{}{name}", options.username_prefix),
            roles.collect(),
        ))
    }
}
