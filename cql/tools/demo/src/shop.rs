//! The shop, in which customers buy from each other, and the load on it.

use std::time::Duration;

use cql_client::{Environment, connect, describe_failure};
use scylla::client::session::Session;
use tokio::time::sleep;

use crate::addresses::Ports;
use crate::settings::NODES_MAX;

pub(crate) const KEYSPACE: &str = "shop";

/// Orders and changes expire, so that a demo which is left running does not fill the disk.
const TABLES: [&str; 5] = [
    "CREATE TABLE IF NOT EXISTS shop.customers (name text PRIMARY KEY, email text) \
     WITH transactional_mode = 'full'",
    "CREATE UNIQUE INDEX IF NOT EXISTS ON shop.customers (email)",
    "CREATE TABLE IF NOT EXISTS shop.accounts (name text PRIMARY KEY, balance int CHECK balance >= 0) \
     WITH transactional_mode = 'full'",
    "CREATE TABLE IF NOT EXISTS shop.products (name text PRIMARY KEY, price int) \
     WITH transactional_mode = 'full'",
    "CREATE TABLE IF NOT EXISTS shop.orders \
     (buyer text, id timeuuid, seller text, product text, price int, PRIMARY KEY (buyer, id)) \
     WITH CLUSTERING ORDER BY (id DESC) AND transactional_mode = 'full' AND default_time_to_live = 3600 \
     AND cdc = {'enabled': true, 'postimage': true, 'ttl': 3600}",
];

/// The tutorial shows their rows, so the load leaves them alone.
const RESERVED_CUSTOMERS: [&str; 2] = ["ann", "bob"];

/// Their number has no factor in common with that of the products, so everybody earns as much as they spend.
const SHOPPERS: [&str; 8] = [
    "carla", "dario", "elena", "farid", "greta", "hugo", "ines", "jun",
];
const PRODUCTS: [(&str, i32); 5] = [
    ("almonds", 6),
    ("coffee", 9),
    ("honey", 7),
    ("lemons", 3),
    ("olive oil", 12),
];
const OPENING_BALANCE: i32 = 100;

const PRICE: &str = "SELECT price FROM shop.products WHERE name = ?";
const LATEST_ORDERS: &str = "SELECT product, price FROM shop.orders WHERE buyer = ? LIMIT 5";
const PURCHASE: &str = "BEGIN TRANSACTION \
    LET buyer = (SELECT balance FROM shop.accounts WHERE name = ?); \
    IF buyer.balance >= ? THEN \
    UPDATE shop.accounts SET balance -= ? WHERE name = ?; \
    UPDATE shop.accounts SET balance += ? WHERE name = ?; \
    INSERT INTO shop.orders (buyer, id, seller, product, price) VALUES (?, now(), ?, ?, ?); \
    END IF COMMIT TRANSACTION";

const PURCHASE_PAUSE: Duration = Duration::from_millis(100);
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// Creates whatever is missing of the shop.
pub(crate) async fn create(session: &Session, replication_factor: u8) -> Result<(), String> {
    let mut statements = vec![format!(
        "CREATE KEYSPACE IF NOT EXISTS shop WITH replication = \
         {{'class': 'NetworkTopologyStrategy', 'replication_factor': {replication_factor}}}"
    )];
    statements.extend(TABLES.map(str::to_owned));
    for name in RESERVED_CUSTOMERS.into_iter().chain(SHOPPERS) {
        statements.extend([
            format!(
                "INSERT INTO shop.customers (name, email) VALUES ('{name}', '{name}@example.com')"
            ),
            format!(
                "INSERT INTO shop.accounts (name, balance) VALUES ('{name}', {OPENING_BALANCE})"
            ),
        ]);
    }
    statements.extend(PRODUCTS.map(|(name, price)| {
        format!("INSERT INTO shop.products (name, price) VALUES ('{name}', {price})")
    }));
    for statement in statements {
        let result = session.query_unpaged(statement, ()).await;
        result.map_err(|error| format!("cannot create the shop: {}", describe_failure(&error)))?;
    }
    Ok(())
}

/// The user of a kept directory may have dropped the keyspace.
pub(crate) async fn exists(session: &Session) -> bool {
    session.query_unpaged("USE shop", ()).await.is_ok()
}

/// Never returns. After any failure it begins again with a new session, since nodes and tables come and go.
pub(crate) async fn load(environment: &'static dyn Environment, ports: Ports) {
    loop {
        for node in 1..=NODES_MAX {
            if let Ok(session) = connect(environment, &ports.client_options(node)).await {
                buy_until_failure(&session).await;
                break;
            }
        }
        sleep(FAILURE_PAUSE).await;
    }
}

async fn buy_until_failure(session: &Session) -> Option<()> {
    let price_of = session.prepare(PRICE).await.ok()?;
    let purchase = session.prepare(PURCHASE).await.ok()?;
    let latest_orders = session.prepare(LATEST_ORDERS).await.ok()?;
    let shoppers = SHOPPERS.into_iter().cycle();
    let pairs = shoppers.clone().zip(shoppers.skip(1));
    for ((buyer, seller), (product, _)) in pairs.zip(PRODUCTS.into_iter().cycle()) {
        let found = session.execute_unpaged(&price_of, (product,)).await.ok()?;
        let found = found.into_rows_result().ok()?;
        // The user may have deleted the product.
        if let Ok((price,)) = found.first_row::<(i32,)>() {
            let values = (
                buyer, price, price, buyer, price, seller, buyer, seller, product, price,
            );
            session.execute_unpaged(&purchase, values).await.ok()?;
        }
        session
            .execute_unpaged(&latest_orders, (buyer,))
            .await
            .ok()?;
        sleep(PURCHASE_PAUSE).await;
    }
    Some(())
}
