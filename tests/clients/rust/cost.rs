//! Prints the CPU time of generated calls and of handwritten prepared ones: cost HOST PORT.

use std::error::Error;
use std::fmt::Debug;
use std::hint::black_box;
use std::sync::Arc;

use futures_util::TryStreamExt as _;
use generated::shop::{self, OrdersOfRow, OrdersRow, Outcome, PurchaseRow};
use scylla::client::session_builder::SessionBuilder;
use scylla::value::CqlTimeuuid;

type Done<T = ()> = Result<T, Box<dyn Error>>;

type Order = (String, CqlTimeuuid, String, String, i32);

const ROUNDS: usize = 400;

/// The microseconds for which this thread has run, which are exact after it has waited. The runtime has no other thread.
fn cpu_time() -> Done<f64> {
    std::thread::sleep(std::time::Duration::from_micros(1));
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    let nanoseconds: f64 = statistics.split(' ').next().unwrap_or_default().parse()?;
    Ok(nanoseconds / 1000.0)
}

async fn time<T>(calls: u32, call: &impl AsyncFn() -> Done<T>) -> Done<f64> {
    let start = cpu_time()?;
    for _ in 0..calls {
        black_box(call().await?);
    }
    Ok((cpu_time()? - start) / f64::from(calls))
}

/// Short turns in changing order, so that the machine's other work falls on both.
async fn compare<T: Debug + PartialEq>(
    name: &str,
    calls: u32,
    generated: impl AsyncFn() -> Done<T>,
    handwritten: impl AsyncFn() -> Done<T>,
) -> Done {
    assert_eq!(generated().await?, handwritten().await?);
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS / 2 {
        times[0].push(time(calls, &generated).await?);
        times[1].push(time(calls, &handwritten).await?);
        times[1].push(time(calls, &handwritten).await?);
        times[0].push(time(calls, &generated).await?);
    }
    let [generated, handwritten] = times.map(|mut all| {
        all.sort_by(f64::total_cmp);
        all[all.len() / 2]
    });
    println!("{name} {generated} {handwritten}");
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Done {
    let arguments = Vec::from_iter(std::env::args());
    let builder = SessionBuilder::new().known_node(format!("{}:{}", arguments[1], arguments[2]));
    let session = Arc::new(builder.build().await?);
    let db = shop::Queries::new(Arc::clone(&session));
    let mut id = CqlTimeuuid::nil();
    let (buyer, seller, product, price) = ("ann", "bob", "honey", 7);
    for number in 0..1000 {
        id = format!("{number:08}-3f90-11ef-8000-000000000001").parse()?;
        db.insert_orders(shop::InsertOrdersParams {
            buyer,
            id,
            seller,
            product,
            price,
        })
        .await?;
    }

    let get = session.prepare(shop::GET_ORDERS).await?;
    let by_hand = async || {
        let rows = session
            .execute_unpaged(&get, (buyer, id))
            .await?
            .into_rows_result()?;
        let row = rows.maybe_first_row::<Order>()?;
        Ok(row.map(|(buyer, id, seller, product, price)| OrdersRow {
            buyer,
            id,
            seller,
            product,
            price,
        }))
    };
    compare(
        "get",
        20,
        async || Ok(db.get_orders(buyer, id).await?),
        by_hand,
    )
    .await?;

    let insert = session.prepare(shop::INSERT_ORDERS).await?;
    let params = shop::InsertOrdersParams {
        buyer,
        id,
        seller,
        product,
        price,
    };
    let by_hand = async || {
        session
            .execute_unpaged(&insert, (buyer, id, seller, product, price))
            .await?;
        Ok(())
    };
    compare(
        "insert",
        20,
        async || Ok(db.insert_orders(params).await?),
        by_hand,
    )
    .await?;

    let purchase = session.prepare(shop::PURCHASE).await?;
    let params = shop::PurchaseParams {
        id,
        buyer,
        seller,
        product,
        price,
    };
    let by_hand = async || {
        let values = (
            buyer, id, buyer, price, price, buyer, price, seller, buyer, id, seller, product, price,
        );
        let rows = session
            .execute_unpaged(&purchase, values)
            .await?
            .into_rows_result()?;
        let (payer_balance, is_applied, earlier_price) = rows.first_row::<(_, bool, _)>()?;
        let row = PurchaseRow {
            payer_balance,
            earlier_price,
        };
        Ok(if is_applied {
            Outcome::Applied(row)
        } else {
            Outcome::NotApplied(row)
        })
    };
    compare(
        "transaction",
        20,
        async || Ok(db.purchase(params).await?),
        by_hand,
    )
    .await?;

    let page = session.prepare(shop::ORDERS_OF).await?;
    let by_hand = async || {
        let rows = session
            .execute_iter(page.clone(), (buyer,))
            .await?
            .rows_stream::<(_, _, _, _, _)>()?;
        let rows = rows.map_ok(|(buyer, id, price, product, seller)| OrdersOfRow {
            buyer,
            id,
            price,
            product,
            seller,
        });
        Ok(rows.try_collect::<Vec<_>>().await?)
    };
    compare(
        "1000-rows",
        1,
        async || Ok(db.orders_of(buyer).await?.try_collect().await?),
        by_hand,
    )
    .await
}
