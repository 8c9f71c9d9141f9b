//! An application on the output of `schema-dsl rust --driver scylla`, which checks all that it writes.
//!
//! Create the keyspace of `testdata/driver/shop.tables`, and pass a node as `HOST:PORT`.

mod schema {
    include!("../testdata/driver/shop.rs.txt");
}

use futures_util::TryStreamExt as _;
use scylla::client::caching_session::CachingSession;
use scylla::client::session_builder::SessionBuilder;
use scylla::value::{Counter, CqlDate, CqlDecimal, CqlDuration, CqlTime, CqlTimestamp, CqlVarint};
use uuid::Uuid;

use crate::schema::generated_shop::{
    Address, Item, Result_, by_value, orders, reviews, types_, visits,
};
use crate::schema::support::{Entries, ReadError, Rows};
use crate::schema::types::{Point, Size, Stage};

fn main() -> Result<(), ReadError> {
    let node = std::env::args().nth(1).ok_or("pass a node as HOST:PORT")?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    // Spawned, to show that the futures are `Send`.
    runtime.block_on(runtime.spawn(async move {
        let session = SessionBuilder::new().known_node(node).build().await?;
        let session = CachingSession::from(session, 100);
        whole_rows(&session).await?;
        collections(&session).await?;
        fields(&session).await?;
        statics(&session).await?;
        counters(&session).await?;
        extensions(&session).await?;
        views(&session).await
    }))?
}

fn item(name: &str) -> Item {
    Item {
        name: name.to_owned(),
        size: Some(Size::Large),
    }
}

fn address(street: &str) -> Address {
    Address {
        street: street.to_owned(),
        place: Some(Point { x: 1, y: None }),
        gift: Some(item("card")),
    }
}

fn order(customer: u128, number: i32) -> orders::Row {
    orders::Row {
        customer: Uuid::from_u128(customer),
        number,
        stage: Stage::Paid,
        items: Vec::new(),
        delivery: None,
        labels: [].into(),
        paid: Entries(Vec::new()),
        type_: None,
    }
}

async fn all<R>(rows: Result<Rows<R>, ReadError>) -> Result<Vec<R>, ReadError> {
    rows?.try_collect().await
}

async fn stored(
    session: &CachingSession,
    key: &orders::PrimaryKey,
) -> Result<orders::Row, ReadError> {
    Ok(orders::read_row(session, key)
        .await?
        .ok_or("the row is missing")?)
}

async fn whole_rows(session: &CachingSession) -> Result<(), ReadError> {
    let decimal = CqlDecimal::from_signed_be_bytes_and_exponent(vec![12], 1);
    let duration = CqlDuration {
        months: 1,
        days: 2,
        nanoseconds: 3,
    };
    let (id, varint) = (
        "8e14e760-7fa8-11eb-bc66-000000000001".parse()?,
        CqlVarint::from_signed_bytes_be(vec![1, 0]),
    );
    let full = orders::Row {
        items: vec![item("tea"), item("cup")],
        delivery: Some(address("High Street")),
        labels: ["rush".to_owned()].into(),
        paid: Entries(vec![(CqlDate(1 << 31), 5)]),
        type_: Some(Result_ {
            type_: (
                "a".to_owned(),
                -1,
                vec![0, 255],
                true,
                decimal,
                0.5,
                duration,
                1.5,
            ),
            order: (
                [192, 0, 2, 1].into(),
                CqlTime(1),
                CqlTimestamp(2),
                id,
                -3,
                varint,
            ),
            vector: vec![1.0, 2.0],
            nested: [(Point { x: 1, y: Some(2) }, vec![0.25, 4.0])].into(),
        }),
        ..order(1, 1)
    };
    orders::insert(session, &full).await?;
    orders::insert(session, &order(1, 1)).await?;
    orders::insert(session, &order(1, 2)).await?;
    assert_eq!(
        all(orders::read(session, &full.key()).await).await?,
        [order(1, 2), full.clone()]
    );
    let rushed = orders::select(session, "WHERE labels CONTAINS ?", ("rush",)).await;
    assert_eq!(all(rushed).await?, std::slice::from_ref(&full));

    orders::clear_type(session, &full.primary_key()).await?;
    assert_eq!(stored(session, &full.primary_key()).await?.type_, None);
    orders::upsert(session, &order(1, 1)).await?;
    orders::delete_row(session, &order(1, 2).primary_key()).await?;
    assert_eq!(all(orders::scan(session).await).await?, [order(1, 1)]);
    orders::delete_partition(session, &full.key()).await?;
    assert_eq!(orders::read_row(session, &full.primary_key()).await?, None);
    Ok(())
}

async fn collections(session: &CachingSession) -> Result<(), ReadError> {
    let key = order(2, 1).primary_key();
    orders::set_stage(session, &key, Stage::Open).await?;
    orders::append_items(session, &key, &[item("replaced")]).await?;
    orders::set_items(session, &key, &[item("c")]).await?;
    orders::append_items(session, &key, &[item("d"), item("e")]).await?;
    orders::prepend_items(session, &key, &[item("a"), item("b")]).await?;
    for (label, day) in [("x", 1), ("y", 2)] {
        orders::add_labels(session, &key, label).await?;
        orders::put_paid(session, &key, CqlDate(day), 7).await?;
    }
    orders::remove_labels(session, &key, "x").await?;
    orders::remove_paid(session, &key, CqlDate(1)).await?;
    let expected = orders::Row {
        stage: Stage::Open,
        items: ["a", "b", "c", "d", "e"].map(item).into(),
        labels: ["y".to_owned()].into(),
        paid: Entries(vec![(CqlDate(2), 7)]),
        ..order(2, 1)
    };
    assert_eq!(stored(session, &key).await?, expected);
    Ok(())
}

async fn fields(session: &CachingSession) -> Result<(), ReadError> {
    let key = order(3, 1).primary_key();
    orders::set_delivery(session, &key, &address("High Street")).await?;
    // `stage` has no `?`.
    assert!(orders::read_row(session, &key).await.is_err());
    orders::set_stage(session, &key, Stage::Open).await?;
    orders::set_street_of_delivery(session, &key, "Low Street").await?;
    orders::clear_gift_of_delivery(session, &key).await?;
    assert_eq!(
        stored(session, &key).await?.delivery,
        Some(Address {
            gift: None,
            ..address("Low Street")
        })
    );
    orders::clear_delivery(session, &key).await?;
    assert_eq!(stored(session, &key).await?.delivery, None);
    Ok(())
}

async fn statics(session: &CachingSession) -> Result<(), ReadError> {
    let key = order(4, 1).key();
    let statics = orders::Static {
        email: Some("a@example.com".to_owned()),
    };
    orders::upsert_static(session, &key, &statics).await?;
    assert_eq!(all(orders::read(session, &key).await).await?, []);
    orders::upsert(session, &order(4, 1)).await?;
    assert_eq!(orders::read_static(session, &key).await?, Some(statics));
    Ok(())
}

async fn counters(session: &CachingSession) -> Result<(), ReadError> {
    let key = visits::Key {
        page: "/".to_owned(),
    };
    assert_eq!(visits::read(session, &key).await?, None);
    visits::increment_views(session, &key, 5).await?;
    visits::increment_views(session, &key, -2).await?;
    assert_eq!(
        visits::read(session, &key).await?.and_then(|row| row.views),
        Some(Counter(3))
    );
    Ok(())
}

async fn extensions(session: &CachingSession) -> Result<(), ReadError> {
    let mut row = orders::extended::Row::from(order(9, 1));
    row.returned = Some(address("Low Street"));
    row.refunds = Entries(vec![(CqlDate(1), 5)]);
    let key = row.primary_key();
    orders::extended::insert(session, &row).await?;
    orders::upsert(session, &order(9, 1)).await?;
    assert_eq!(stored(session, &key).await?, order(9, 1));
    assert_eq!(orders::extended::read_row(session, &key).await?, Some(row));

    let bare = orders::extended::Row::from(order(9, 1));
    orders::extended::upsert(session, &bare).await?;
    assert_eq!(orders::extended::read_row(session, &key).await?, Some(bare));
    orders::delete_row(session, &key).await?;

    let key = reviews::Key {
        item: "tea".to_owned(),
    };
    let mut statics = reviews::extended::Static::default();
    statics.prices.0.push((CqlDate(1), 3));
    reviews::extended::upsert_static(session, &key, &statics).await?;
    assert_eq!(
        reviews::extended::read_static(session, &key).await?,
        Some(statics)
    );
    assert_eq!(all(reviews::read(session, &key).await).await?, []);
    Ok(())
}

async fn views(session: &CachingSession) -> Result<(), ReadError> {
    let row = types_::Row {
        key: "a".to_owned(),
        value: Some(Stage::Open),
    };
    types_::insert(session, &row).await?;
    let (key, mut found) = (by_value::Key { value: Stage::Open }, Vec::new());
    // A view follows its table.
    for _ in 0..600 {
        found = all(by_value::read(session, &key).await).await?;
        if !found.is_empty() {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    assert_eq!(
        found,
        [by_value::Row {
            value: Stage::Open,
            key: row.key
        }]
    );

    session
        .execute_unpaged(types_::SET_VALUE, ("lost", "b"))
        .await?;
    let unknown = types_::read(
        session,
        &types_::Key {
            key: "b".to_owned(),
        },
    )
    .await;
    assert!(unknown.is_err_and(|error| {
        error
            .to_string()
            .contains("\"lost\" is not a value of Stage")
    }));
    Ok(())
}
