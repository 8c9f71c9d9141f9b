//! A stream that splits have cut is still one partition to its readers.

use cql_protocol::OutgoingParameters;
use cql_types::CdcStream;
use cql_types::Consistency::Quorum;
use messina_sim::changes::{LogRow, keys_of_stream, parse_log, select_log};
use messina_sim::tablets::{tablets, token};
use messina_tests::transactions::Rows;
use node_topology::TabletChange;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::injected_bugs::assert_needed;
use super::super::strong_merges::resize;
use super::super::{SECOND, until};
use super::{DEFAULT, Setup};

const STREAM: &str = r#""cdc$stream_id""#;
const TIME: &str = r#""cdc$time""#;
const NUMBER: &str = r#""cdc$batch_seq_no""#;

async fn read(member: &Member, select: &str, page_size: i32) -> Rows {
    let mut client = member.node.connect(select.len()).await.unwrap();
    let (mut rows, mut state) = (Rows::new(), None::<Vec<u8>>);
    for _ in 0..200 {
        let parameters = OutgoingParameters {
            page_size: Some(page_size),
            paging_state: state.as_deref(),
            ..OutgoingParameters::new(Quorum)
        };
        let page = client.query_with(select, &parameters).await;
        let page = page.unwrap_or_else(|error| panic!("{select}: {error}"));
        assert!(
            page.cells().len() <= page_size.try_into().unwrap(),
            "{select}"
        );
        rows.extend(page.cells());
        state.clone_from(&page.rows().unwrap().metadata.paging_state);
        if state.is_none() {
            return rows;
        }
    }
    panic!("{select} does not end with pages of {page_size}")
}

/// Writes each key before the splits, between them and a merge, and after that. Returns the keys and values in that order.
async fn write_around_splits(member: &Member, keys: &[i32]) -> Vec<(i32, i32)> {
    let mut cuts = Vec::from_iter(keys.iter().map(|key| token(&member.state(), *key)));
    cuts.sort_unstable();
    let (merge, mut written) = (TabletChange::Merge(vec![cuts[0]]), Vec::new());
    for (value, change) in (0..).zip([Some(TabletChange::Split(cuts)), Some(merge), None]) {
        for key in keys {
            let update = format!("UPDATE k.t SET v = {value} WHERE p = {key} AND c = 0");
            member.run(Quorum, &update).await;
            written.push((*key, value));
            sleep(SECOND / 50).await;
        }
        if let Some(change) = change {
            let count = tablets(&member.state()).len();
            resize(member, change).await;
            until("the tablets have changed", || {
                tablets(&member.state()).len() != count
            })
            .await;
            sleep(3 * SECOND).await;
        }
    }
    written
}

/// Clauses, and the rows that each selects of two streams.
fn forms([a, b]: &[String; 2], [first, second]: [&[LogRow]; 2]) -> Vec<(String, Vec<LogRow>)> {
    let (one, both) = (
        format!("WHERE {STREAM} = {a}"),
        format!("WHERE {STREAM} IN ({a}, {b})"),
    );
    let (all, reversed) = (
        [first, second].concat(),
        Vec::from_iter(first.iter().rev().cloned()),
    );
    let keep = |rows: &[LogRow], holds: &dyn Fn(&LogRow) -> bool| {
        Vec::from_iter(rows.iter().filter(|row| holds(row)).cloned())
    };
    // Each write has a delta and a post-image.
    let (low, high) = (&first[4], &first[16]);
    let (from, to, key) = (low.time, high.time, low.key.0);
    let window = format!("AND {TIME} > {from} AND {TIME} <= {to}");
    let is_in_window = |row: &LogRow| low.micros() < row.micros() && row.micros() <= high.micros();
    let (descending, heads) = (
        format!("ORDER BY {TIME} DESC"),
        [&first[..3], &second[..3]].concat(),
    );
    vec![
        (one.clone(), first.to_vec()),
        (format!("{one} LIMIT 11"), first[..11].to_vec()),
        (format!("{one} {descending}"), reversed.clone()),
        (
            format!("{one} {descending} LIMIT 11"),
            reversed[..11].to_vec(),
        ),
        (
            format!("{one} {window} BYPASS CACHE"),
            first[6..18].to_vec(),
        ),
        (
            format!("{one} {window} {descending}"),
            keep(&reversed, &is_in_window),
        ),
        (
            format!("{one} AND {TIME} IN ({from}, {to})"),
            [&first[4..6], &first[16..18]].concat(),
        ),
        (
            format!("{one} AND {TIME} = {to} AND {NUMBER} = 1"),
            first[17..18].to_vec(),
        ),
        (
            format!("{one} AND ({TIME}, {NUMBER}) > ({from}, 0)"),
            first[5..].to_vec(),
        ),
        (
            format!("{one} AND p = {key} LIMIT 5 ALLOW FILTERING"),
            keep(first, &|row| row.key.0 == key)[..5].to_vec(),
        ),
        (both.clone(), all.clone()),
        (format!("{both} {window}"), keep(&all, &is_in_window)),
        (format!("{both} LIMIT 27"), all[..27].to_vec()),
        (format!("{both} PER PARTITION LIMIT 3"), heads.clone()),
        (
            format!("WHERE token({STREAM}) <= token({a})"),
            first.to_vec(),
        ),
        (
            format!("WHERE token({STREAM}) >= token({b})"),
            second.to_vec(),
        ),
        ("PER PARTITION LIMIT 3".to_owned(), heads),
        (String::new(), all),
    ]
}

#[rstest]
fn a_stream_that_splits_have_cut_reads_the_same_in_every_form(
    #[values(false, true)] is_strong: bool,
) {
    assert_needed(
        node_coordinator::bugs::CdcMergeSkipsPartition,
        async |bugs| {
            let cdc = "'enabled': true, 'postimage': true";
            let cluster = Setup {
                bugs,
                is_strong,
                cdc,
                ..DEFAULT
            }
            .start()
            .await;
            let (node, state, log) = (cluster.node(2), cluster.node(2).state(), select_log());
            // The streams of these keys ascend by token and by ID.
            let keys = [(1, 4), (0, 2)]
                .map(|(key, count)| Vec::from_iter(keys_of_stream(&state, key).take(count)));
            let ids = [1, 0].map(|key| CdcStream::of(token(&state, key)).id());
            let literals = ids.map(|id| format!("{:#034x}", u128::from_be_bytes(id)));
            let written = write_around_splits(cluster.node(1), &keys.concat()).await;

            let mut streams = Vec::new();
            for (id, keys) in literals.iter().zip(&keys) {
                let rows =
                    parse_log(read(node, &format!("{log} WHERE {STREAM} = {id}"), 100).await);
                let expected = written.iter().filter(|(key, _)| keys.contains(key));
                let found = rows.iter().map(|row| (row.key.0, row.values[0].unwrap()));
                if !found.eq(expected.flat_map(|write| [*write; 2])) {
                    return false;
                }
                streams.push(rows);
            }
            for size in [3, 100] {
                for (clauses, expected) in forms(&literals, [&streams[0], &streams[1]]) {
                    let rows = parse_log(read(node, &format!("{log} {clauses}"), size).await);
                    assert_eq!(rows, expected, "{clauses} with pages of {size}");
                }
                let distinct = format!("SELECT DISTINCT {STREAM} FROM k.t_scylla_cdc_log");
                assert_eq!(
                    read(node, &distinct, size).await,
                    ids.map(|id| [Some(id.to_vec())])
                );
                let counts = format!("SELECT count(*) FROM k.t_scylla_cdc_log GROUP BY {STREAM}");
                let expected = [24_i64, 12].map(|count| [Some(count.to_be_bytes().to_vec())]);
                assert_eq!(read(node, &counts, size).await, expected);
            }
            true
        },
    );
}
