//! An application that uses the generated code: main HOST PORT messina|cassandra.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use generated::{corners, names, shop, types};
use scylla::client::execution_profile::ExecutionProfile;
use scylla::client::session::Session;
use scylla::client::session_builder::SessionBuilder;
use scylla::value::MaybeUnset::{Set, Unset};
use scylla::value::{Counter, CqlDate, CqlTime, CqlTimestamp, CqlTimeuuid};

type Done = Result<(), Box<dyn Error>>;

const TIMEOUT: Duration = Duration::from_secs(180);

const NO_OPTIONS: types::InsertOptionsParams<'_> = types::InsertOptionsParams {
    id: 20,
    note: Unset,
    data: Unset,
    number: Unset,
    numbers: Unset,
    place: Unset,
    stage: Unset,
};

async fn natives(db: &types::Queries) -> Done {
    for key in [1, 2] {
        let row = db.get_natives(key).await?.ok_or("no row")?;
        db.insert_natives(types::InsertNativesParams {
            id: key + 10,
            an_ascii: &row.an_ascii,
            a_bigint: row.a_bigint,
            a_blob: &row.a_blob,
            a_boolean: row.a_boolean,
            a_date: row.a_date,
            a_decimal: &row.a_decimal,
            a_double: row.a_double,
            a_duration: row.a_duration,
            a_float: row.a_float,
            an_inet: row.an_inet,
            a_smallint: row.a_smallint,
            a_text: &row.a_text,
            a_time: row.a_time,
            a_timestamp: row.a_timestamp,
            a_timeuuid: row.a_timeuuid,
            a_tinyint: row.a_tinyint,
            a_uuid: row.a_uuid,
            a_varint: &row.a_varint,
        })
        .await?;
    }
    let row = db.get_natives(1).await?.ok_or("no row")?;
    assert_eq!(
        (row.a_text.as_str(), row.a_time),
        ("Grüße 🍋", CqlTime(86_399_999_999_999))
    );
    assert_eq!(db.get_natives(4).await?, None);
    let error = db.get_natives(3).await.unwrap_err().to_string();
    assert!(error.contains("an_ascii"), "{error}");
    Ok(())
}

async fn composites(db: &types::Queries) -> Done {
    for key in [1, 2] {
        let row = db.get_composites(key).await?.ok_or("no row")?;
        db.insert_composites(types::InsertCompositesParams {
            id: key + 10,
            a_list: Set(&row.a_list),
            a_set: Set(&row.a_set),
            a_map: Set(&row.a_map),
            by_point: Set(&row.by_point),
            nested: &row.nested,
            a_tuple: &row.a_tuple,
            floats: &row.floats,
            texts: &row.texts,
            stage: row.stage,
            items: Set(&row.items),
            home: &row.home,
            office: Set(row.office.as_ref()),
        })
        .await?;
    }
    let row = db.get_composites(1).await?.ok_or("no row")?;
    let stages = &row.by_point[&types::Point { x: 1, y: None }];
    assert_eq!(stages, &[types::Stage::Open, types::Stage::Paid]);
    let error = db.get_composites(3).await.unwrap_err().to_string();
    assert!(
        error.contains("\"lost\" is not a value of Stage"),
        "{error}"
    );
    Ok(())
}

async fn null_and_unset(db: &types::Queries) -> Done {
    for key in [1, 2] {
        let row = db.get_options(key).await?.ok_or("no row")?;
        db.insert_options(types::InsertOptionsParams {
            id: key + 10,
            note: Set(row.note.as_deref()),
            data: Set(row.data.as_deref()),
            number: Set(row.number.as_ref()),
            numbers: Set(row.numbers.as_deref()),
            place: Set(row.place.as_ref()),
            stage: Set(row.stage),
        })
        .await?;
    }
    let (note, stage) = (Set(Some("kept")), Set(Some(types::Stage::Open)));
    db.insert_options(types::InsertOptionsParams {
        note,
        stage,
        ..NO_OPTIONS
    })
    .await?;
    db.insert_options(types::InsertOptionsParams {
        stage: Set(None),
        ..NO_OPTIONS
    })
    .await?;
    let row = db.get_options(20).await?.ok_or("no row")?;
    assert_eq!((row.note.as_deref(), row.stage), (Some("kept"), None));
    db.delete_options(20).await?;
    assert_eq!(db.get_options(20).await?, None);
    Ok(())
}

async fn statements(db: &types::Queries) -> Done {
    use types::Outcome::{Applied, NotApplied};
    assert_eq!(db.claim(21, "first").await?, Applied(()));
    let second = db.claim(21, "second").await?;
    assert!(matches!(second, NotApplied(row) if row.note.as_deref() == Some("first")));
    let (stream, old, new) = (1, types::Stage::Open, types::Stage::Paid);
    let advance = types::AdvanceParams {
        stream,
        number: 0,
        old,
        new,
    };
    let found = |stage| NotApplied(types::AdvanceRow { stage });
    assert_eq!(db.advance(advance).await?, found(None));
    // One more than the driver's page size.
    let inserts = (0..5001).map(|number| {
        Ok(types::InsertEventsParams {
            stream,
            number,
            title: Unset,
            stage: old,
        })
    });
    let inserts = futures_util::stream::iter(inserts);
    inserts
        .try_for_each_concurrent(64, |params| db.insert_events(params))
        .await?;
    assert_eq!(db.advance(advance).await?, Applied(()));
    assert_eq!(db.advance(advance).await?, found(Some(new)));
    assert_eq!(db.count_events(stream).await?.total, 5001);
    let rows: Vec<_> = db.events_of(stream).await?.try_collect().await?;
    assert_eq!(rows.len(), 5001);
    db.visit("/", Counter(2)).await?;
    assert_eq!(
        db.get_visits("/").await?.and_then(|row| row.views),
        Some(Counter(2))
    );
    Ok(())
}

async fn hostile_names(db: &names::Queries) -> Done {
    let value = names::Object {
        class: "c".to_owned(),
        a_b: Some(1),
        größe: Some(names::Map {
            type_: 2,
            self_: None,
        }),
        decode: None,
        to_string: Some(3),
    };
    for (func, self_) in [(1, names::String_::None), (2, names::String_::Self_)] {
        db.insert_class(names::InsertClassParams {
            type_: "t",
            func,
            self_,
            it_s_x: Unset,
            größe: Set(Some(names::Error_::New)),
            名前: Set(Some("n")),
            x2fa: Unset,
            values: Set(Some(&value)),
            get: Unset,
            constructor: Unset,
            hash_code: Unset,
            bound: Unset,
            wire: Unset,
            fields: Unset,
        })
        .await?;
        let row = db.get_class("t", func).await?.ok_or("no row")?;
        assert_eq!((row.self_, row.größe), (self_, Some(names::Error_::New)));
        assert_eq!(
            (row.名前.as_deref(), row.values.as_ref()),
            (Some("n"), Some(&value))
        );
    }
    assert_eq!(names::String_::Self_.stored(), "two\nlines\u{1b}\u{2028}");
    let rows: Vec<_> = db.new_("t").await?.try_collect().await?;
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.return_)), [1, 2]);
    assert!(matches!(
        db.wait("t", 1, 7).await?,
        names::Outcome::NotApplied(_)
    ));
    Ok(())
}

async fn purchases(db: &shop::Queries) -> Done {
    use shop::Outcome::{Applied, NotApplied};
    let start = db.get_orders_position().await?.position;
    db.insert_accounts("ann", 10).await?;
    db.insert_accounts("bob", 0).await?;
    let id: CqlTimeuuid = "5b6962dd-3f90-11ef-8000-000000000001".parse()?;
    let order = shop::PurchaseParams {
        id,
        buyer: "ann",
        seller: "bob",
        product: "honey",
        price: 7,
    };
    let found = |balance, earlier_price| shop::PurchaseRow {
        payer_balance: Some(balance),
        earlier_price,
    };
    assert_eq!(db.purchase(order).await?, Applied(found(10, None)));
    assert_eq!(db.purchase(order).await?, NotApplied(found(3, Some(7))));
    let rows: Vec<_> = db
        .balances(&["bob".to_owned()])
        .await?
        .try_collect()
        .await?;
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.balance)), [7]);
    assert_eq!(db.close_account("ann").await?, NotApplied(()));
    let page = db.get_orders_changes(&start).await?;
    let changes = page
        .changes
        .iter()
        .map(|change| (change.cdc_operation, change.id));
    let operations = [shop::CdcOperation::Insert, shop::CdcOperation::PostImage];
    assert_eq!(
        Vec::from_iter(changes),
        operations.map(|one| (one, Some(id)))
    );
    let idle = db.get_orders_changes(&page.position).await?;
    assert!(idle.changes.is_empty() && !idle.position.is_empty());
    Ok(())
}

async fn corner_cases(db: &corners::Queries) -> Done {
    let mut position = db.get_cards_position().await?.position;
    assert_eq!(db.claim_card(1).await?, corners::Outcome::Applied(()));
    assert_eq!(db.claim_card(1).await?, corners::Outcome::NotApplied(()));
    let steps = ["a".to_owned()];
    db.edit(corners::EditParams {
        id: 1,
        position: Set(None),
        steps: Set(&steps),
    })
    .await?;
    db.move_to(1, 98122).await?;
    let mut changes = Vec::new();
    while changes.len() < 3 {
        let page = db.get_cards_changes(&position).await?;
        changes.extend(page.changes);
        position = page.position;
    }
    assert_eq!(
        (changes[0].position, changes[1].cdc_deleted_position),
        (Some(0), Some(true))
    );
    assert!(
        changes[1]
            .steps
            .iter()
            .flat_map(|steps| steps.values())
            .eq(&steps)
    );
    let home = corners::AddressDelta {
        street: None,
        zip: Some(98122),
    };
    assert_eq!(changes[2].home, Some(home));
    assert_eq!(
        changes[2].cdc_deleted_elements_labels,
        Some(BTreeSet::from(["old".to_owned()]))
    );

    let row = corners::KeysRow {
        id: 1,
        lists: vec![vec![0.5], vec![1.0, 2.0]],
        by_list: corners::Entries(vec![(vec![0.5], CqlTimestamp(i64::MAX))]),
        pair: Some((CqlDate(0), "::1".parse()?)),
        mixed: Some(vec![(1, vec![CqlTime(2)])]),
    };
    db.insert_keys(corners::InsertKeysParams {
        id: 1,
        lists: Set(&row.lists),
        by_list: Set(&row.by_list),
        pair: Set(row.pair.as_ref()),
        mixed: Set(row.mixed.as_deref()),
    })
    .await?;
    assert_eq!(db.get_keys(1).await?, Some(row));
    Ok(())
}

/// A runtime with several threads needs that.
fn sendable<F: Future + Send>(future: F) -> F {
    future
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Done {
    let arguments = Vec::from_iter(std::env::args());
    let profile = ExecutionProfile::builder().request_timeout(Some(TIMEOUT));
    let builder = SessionBuilder::new()
        .known_node(format!("{}:{}", arguments[1], arguments[2]))
        .connection_timeout(TIMEOUT)
        .default_execution_profile_handle(profile.build().into_handle());
    let session: Arc<Session> = Arc::new(builder.build().await?);
    let db = types::Queries::new(Arc::clone(&session));
    sendable(natives(&db)).await?;
    composites(&db).await?;
    null_and_unset(&db).await?;
    statements(&db).await?;
    hostile_names(&names::Queries::new(Arc::clone(&session))).await?;
    if arguments[3] == "messina" {
        sendable(purchases(&shop::Queries::new(Arc::clone(&session)))).await?;
        corner_cases(&corners::Queries::new(session)).await?;
    }
    Ok(())
}
