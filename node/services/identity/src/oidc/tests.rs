//! `tests/tools/test_oidc.py` has the tests with HTTPS and with the signatures of another library.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::future::join_all;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header, get_current_timestamp};
use node_auth::ExternalRoles;
use node_config::OidcIssuer;
use node_env::{Rng as _, SeededRng, Stopwatch};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::error::TokenError;
use super::fuzz::fuzz_oidc;
use super::key_cache::KeyCache;
use super::key_set::KeySet;
use super::sessions::Sessions;
use super::source::discovered_url;
use super::token::Token;

fn options(more: &str) -> OidcIssuer {
    let roles = "group_roles: {staff: reader, ops: [reader, writer]}, user_roles: {root: admin}";
    format!("{{issuer: 'https://i', audience: [a, b], {roles}, {more}}}")
        .parse()
        .unwrap()
}

/// A null in `changes` removes the field.
fn changed(mut object: Value, changes: &Value) -> Value {
    let fields = object.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    object
}

fn private_key(id: u8) -> EncodingKey {
    const PKCS8_ED25519: &[u8] =
        b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    EncodingKey::from_ed_der(&[PKCS8_ED25519, &[id; 32]].concat())
}

fn jwk(id: u8) -> Value {
    let jwk = Jwk::from_encoding_key(&private_key(id), Algorithm::EdDSA).unwrap();
    changed(json!(jwk), &json!({"kid": id.to_string()}))
}

fn key_set(keys: &[Value]) -> KeySet {
    KeySet::parse(json!({"keys": keys}).to_string().as_bytes()).unwrap()
}

fn claims() -> Value {
    json!({"iss": "https://i", "aud": "a", "exp": 9_000_000_000_u64, "sub": "ann", "groups": ["staff"]})
}

fn sign(id: u8, header: &Value, changes: &Value) -> String {
    let header = changed(json!({"alg": "EdDSA", "kid": id.to_string()}), header);
    let header: Header = serde_json::from_value(header).unwrap();
    jsonwebtoken::encode(&header, &changed(claims(), changes), &private_key(id)).unwrap()
}

fn token(id: u8) -> String {
    sign(id, &json!({}), &json!({}))
}

fn log_in(token: impl AsRef<[u8]>, keys: &KeySet, more: &str) -> Result<String, TokenError> {
    let options = options(more);
    let (claims, _) = Token::parse(token.as_ref())?.verify(keys, &options)?;
    let (name, roles) = claims.user(&options)?;
    Ok(format!("{name} is {}.", roles.join(" and ")))
}

#[test]
fn claims_decide_who_logs_in() {
    let (now, keys, reader) = (
        get_current_timestamp(),
        key_set(&[jwk(1)]),
        "ann is reader.",
    );
    let (lenient, email) = ("leeway_in_s: 600", "username_claim: email");
    #[rustfmt::skip]
    let cases = [
        ("", json!({"aud": ["x", "b"]}), reader),
        ("", json!({"aud": []}), "another audience"),
        ("", json!({"aud": "A"}), "another audience"),
        ("", json!({"aud": null}), "`aud`"),
        ("", json!({"iss": "https://i/"}), "claim `iss`"),
        ("", json!({"iss": ["https://i"]}), "malformed"),
        ("", json!({"exp": null}), "`exp`"),
        ("", json!({"exp": "9000000000"}), "`exp`"),
        ("", json!({"exp": now - 61}), "expired"),
        ("", json!({"nbf": now + 500}), "not valid yet"),
        ("", json!({"nbf": "soon"}), "`nbf`"),
        (lenient, json!({"exp": now - 61, "nbf": now + 500}), reader),
        ("", json!({"sub": ""}), "`sub`"),
        ("", json!({"sub": "ann\nroot"}), "`sub`"),
        ("", json!({"sub": "root", "groups": "ops"}), "root is admin and reader and writer."),
        ("", json!({"sub": "admin", "groups": ["root", "admin", "Staff"]}), "no role"),
        ("", json!({"groups": "no staff"}), "no role"),
        ("", json!({"groups": {"staff": false}}), "`groups` is missing or"),
        ("", json!({"groups": null, "_claim_names": {"groups": "src1"}}), "too many"),
        ("", json!({"events": {}}), "bearer"),
        ("", json!({"cnf": {"jkt": "x"}}), "bearer"),
        (email, json!({"email": "root"}), "`email_verified`"),
        (email, json!({"email": "root", "email_verified": false}), "`email_verified`"),
        (email, json!({"email": "a@b", "email_verified": true}), "a@b is reader."),
        ("username_prefix: k8s/", json!({"sub": "root"}), "k8s/root is admin"),
        ("required_claims: {hd: x}", json!({"hd": "x"}), reader),
        ("required_claims: {hd: x}", json!({}), "`hd`"),
        ("groups_claim: scope", json!({"scope": "openid ops"}), "writer."),
        ("groups_claim: realm_access.roles", json!({"realm_access": {"roles": ["ops"]}}), "writer."),
        ("groups_claim: kubernetes.io.namespace", json!({"kubernetes.io": {"namespace": "ops"}}), "writer."),
        ("groups_claim: 'https://a.b/c'", json!({"https://a.b/c": ["ops"]}), "writer."),
    ];
    for (more, changes, expected) in cases {
        let result = log_in(sign(1, &json!({}), &changes), &keys, more);
        let text = result.unwrap_or_else(|error| error.to_string());
        assert!(text.contains(expected), "{changes}: {text}");
    }
}

#[test]
fn a_header_only_selects_among_the_keys_of_the_issuer() {
    let keys = key_set(&[jwk(1), jwk(2)]);
    for (id, header, expected) in [
        (2, json!({"kid": null}), None),
        (2, json!({"kid": "1"}), Some(TokenError::Signature)),
        (
            3,
            json!({"kid": null, "jwk": jwk(3)}),
            Some(TokenError::Signature),
        ),
        (3, json!({}), Some(TokenError::UnknownKey)),
        (
            1,
            json!({"crit": ["x"], "x": 1}),
            Some(TokenError::Malformed),
        ),
    ] {
        assert_eq!(
            log_in(sign(id, &header, &json!({})), &keys, "").err(),
            expected,
            "{header}"
        );
    }
}

#[test]
fn unusable_keys_are_skipped() {
    for changes in [
        json!({"use": "enc"}),
        json!({"key_ops": ["encrypt"]}),
        json!({"alg": "ES256"}),
        json!({"crv": "Ed448"}),
        json!({"x": "AAAA"}),
        json!({"d": "AAAA"}),
        json!({"kid": 1}),
        json!({"kty": "AKP", "alg": "ML-DSA-44"}),
        json!({"kty": "oct", "alg": null, "k": "A".repeat(43)}),
        json!({"kty": "RSA", "alg": null, "e": "AQAB", "n": "A".repeat(200) + &"_".repeat(172)}),
    ] {
        let keys = [changed(jwk(1), &changes), jwk(2)];
        assert!(key_set(&keys[..1]).is_empty(), "{changes}");
        assert!(log_in(token(2), &key_set(&keys), "").is_ok(), "{changes}");
    }
}

#[test]
fn discovery_names_the_same_issuer_and_an_https_url() {
    for (issuer, url, is_valid) in [
        ("https://i", "https://k/keys?a=b", true),
        ("https://i/", "https://k/keys", false),
        ("https://i", "http://k/keys", false),
        ("https://i", "https://i@k/keys", false),
        ("https://i", "/keys", false),
    ] {
        let json = json!({"issuer": issuer, "jwks_uri": url}).to_string();
        assert_eq!(
            discovered_url(json.as_bytes(), "https://i").is_ok(),
            is_valid,
            "{json}"
        );
    }
}

fn mutated(text: &str, seed: u64) -> Vec<u8> {
    let (mut rng, mut bytes) = (SeededRng::new(seed), text.as_bytes().to_vec());
    let at = rng.index(bytes.len());
    match rng.below(4) {
        0 => bytes[at] ^= 1 << rng.below(8),
        1 => bytes.insert(at, bytes[rng.index(bytes.len())]),
        2 => drop(bytes.drain(at..bytes.len().min(at + 1 + rng.index(8)))),
        _ => bytes.truncate(at),
    }
    bytes
}

#[test]
fn no_changed_token_logs_in() {
    let (token, keys) = (token(1), key_set(&[jwk(1)]));
    assert!(log_in(&token, &keys, "").is_ok());
    for seed in 0..400 {
        assert!(
            log_in(mutated(&token, seed), &keys, "").is_err(),
            "seed {seed}"
        );
    }
}

#[test]
fn changed_documents_keep_the_invariants() {
    let rsa = json!({"kty": "RSA", "e": "AQAB", "n": "_".repeat(344)});
    let document = json!({"issuer": "https://i", "jwks_uri": "https://k", "keys": [jwk(1), rsa]});
    let claims = changed(claims(), &json!({"a": {"b.c": ["g"]}}));
    for algorithm in ["EdDSA", "RS256"] {
        let input = format!(
            "{document}\n{}\n{claims}\nsignature",
            json!({"alg": algorithm})
        );
        (0..400).for_each(|seed| fuzz_oidc(&mutated(&input, seed)));
    }
}

#[test]
fn sessions_end_within_the_leeway_or_with_their_key() {
    let (keys, sessions) = (key_set(&[jwk(1)]), Sessions::new(SeededRng::new(1)));
    let key = keys
        .candidates(&Header::new(Algorithm::EdDSA))
        .next()
        .unwrap()
        .clone();
    let all = Vec::from_iter((0..100).map(|_| ExternalRoles::new(vec!["reader".into()])));
    sessions.add(&all[0], key.clone(), 900..960);
    all[1..]
        .iter()
        .for_each(|roles| sessions.add(roles, key.clone(), 100..160));
    let open = |now, id| {
        sessions.close_invalid(now, Some(&key_set(&[jwk(id)])));
        all.iter().filter(|roles| !roles.get().is_empty()).count()
    };
    assert_eq!(open(100, 1), 100);
    assert!((30..70).contains(&open(130, 1)));
    assert_eq!(open(160, 1), 1);
    assert_eq!(open(160, 2), 0);
}

/// A cache, and an issuer that hangs while it has no key set.
struct Rotation {
    cache: KeyCache,
    published: RefCell<Option<Vec<Value>>>,
    loads: Cell<u32>,
}

impl Rotation {
    async fn run(test: impl AsyncFnOnce(&Self)) {
        let this = &Self {
            cache: KeyCache::new(Duration::from_secs(300)),
            published: RefCell::default(),
            loads: Cell::default(),
        };
        let load = || async move {
            this.loads.update(|loads| loads + 1);
            sleep(Duration::from_millis(50)).await;
            let keys = this.published.borrow().as_deref().map(key_set);
            match keys {
                Some(keys) => Ok(keys),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = test(this) => {}
            () = this.cache.maintain("https://i", load) => unreachable!(),
        }
    }

    fn publish(&self, ids: &[u8]) {
        self.published
            .replace(Some(ids.iter().copied().map(jwk).collect()));
    }

    async fn failure_after(&self, seconds: u64, id: u8) -> Option<TokenError> {
        sleep(Duration::from_secs(seconds)).await;
        let (token, stopwatch) = (token(id), Stopwatch::start());
        let result = self.cache.verify(|keys| log_in(&token, keys, "")).await;
        assert!(stopwatch.elapsed() < Duration::from_secs(4));
        result.err()
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_key_works_at_once_and_a_withdrawn_one_ends() {
    Rotation::run(async |issuer| {
        issuer.publish(&[1]);
        assert_eq!(issuer.failure_after(0, 1).await, None);
        assert_eq!(issuer.failure_after(60, 1).await, None);
        issuer.publish(&[1, 2]);
        let before = issuer.loads.get();
        let logins = join_all((0..8).map(|_| issuer.failure_after(0, 2))).await;
        assert!(logins.iter().all(Option::is_none));
        assert_eq!(issuer.loads.get(), before + 1);
        issuer.publish(&[2]);
        assert_eq!(
            issuer.failure_after(400, 1).await,
            Some(TokenError::UnknownKey)
        );
        issuer.publish(&[]);
        assert!(issuer.failure_after(301, 2).await.is_some());
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_few_loads() {
    Rotation::run(async |issuer| {
        issuer.publish(&[0]);
        let stopwatch = Stopwatch::start();
        for id in 1..30 {
            let logins = join_all((0..8).map(|_| issuer.failure_after(0, id))).await;
            assert!(logins.iter().all(Option::is_some));
        }
        assert!(u64::from(issuer.loads.get()) <= stopwatch.elapsed().as_secs() + 1);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn retries_with_a_withdrawn_key_are_no_outage_and_hold_up_no_new_key() {
    Rotation::run(async |issuer| {
        issuer.publish(&[2]);
        for pause in [0, 0, 1, 1, 0, 2] {
            let failure = issuer.failure_after(pause, 1).await;
            assert_eq!(failure, Some(TokenError::UnknownKey));
        }
        issuer.publish(&[2, 3]);
        assert_eq!(issuer.failure_after(0, 3).await, None);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn known_keys_outlast_an_outage_of_a_day() {
    Rotation::run(async |issuer| {
        let unavailable = Some(TokenError::IssuerUnavailable);
        assert_eq!(issuer.failure_after(30, 1).await, unavailable);
        issuer.publish(&[1]);
        assert_eq!(issuer.failure_after(60, 1).await, None);
        issuer.published.take();
        assert_eq!(issuer.failure_after(23 * 3_600, 1).await, None);
        assert_eq!(issuer.failure_after(0, 2).await, unavailable);
        assert_eq!(issuer.failure_after(3_600, 1).await, unavailable);
    })
    .await;
}
