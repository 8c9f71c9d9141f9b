//! Scans of a table without clustering columns, compared with reads of its rows one by one.

use std::ops::Bound::Unbounded;

use cql_mutation::{PageLimit, Partitions, ReadCommand, ReadResult};
use cql_types::Seconds;
use node_env::Rng;
use node_env::simulation::run;
use rstest::rstest;

use crate::row_cache::{key_value_node, random_update, row_command, write};
use crate::world::{World, token};

const KEYS: i32 = 400;

fn rows_of(result: &ReadResult) -> Vec<(Vec<u8>, Vec<u8>)> {
    let rows = result.iter();
    rows.map(|row| {
        (
            row.partition.key.to_vec(),
            row.row.unwrap().as_bytes().to_vec(),
        )
    })
    .collect()
}

#[rstest]
#[case::whole(PageLimit::NONE)]
#[case::rows(PageLimit { rows: 7, ..PageLimit::NONE })]
#[case::bytes(PageLimit { bytes: 3_000, ..PageLimit::NONE })]
#[case::visits(PageLimit { visits: 21, ..PageLimit::NONE })]
#[case::tombstones(PageLimit { tombstones: 2, ..PageLimit::NONE })]
fn pages_have_each_live_row_once(
    #[case] page: PageLimit,
    #[values(None, Some(50))] row_limit: Option<u64>,
    // With the second, rows are stored in parts.
    #[values(None, Some(16))] part_bytes: Option<usize>,
) {
    run(async {
        let mut world = World::new(2);
        world.part_bytes = part_bytes.unwrap_or(world.part_bytes);
        let instance = key_value_node(&mut world, "NONE").await;
        let mut rng = world.rng.fork("rows");
        for time in 0..1_030 {
            let update = random_update(&mut rng, 100 + time / 10);
            write(&instance, rng.below(KEYS as u64) as i32, update).await;
            if time % 500 == 499 {
                instance.shards[0].flush().await.unwrap();
            }
        }
        let mut keys = Vec::from_iter(0..KEYS);
        keys.sort_by_key(|pk| token(*pk));
        let mut expected = Vec::new();
        for pk in keys {
            let command = row_command(&instance.table, pk, &[]);
            expected.extend(rows_of(&instance.read(0, &command).await.unwrap().result));
        }
        assert!(expected.len() > 200);
        expected.truncate(row_limit.map_or(usize::MAX, |limit| limit as usize));

        let ring = Partitions::Range {
            start: Unbounded,
            end: Unbounded,
        };
        let mut command = ReadCommand {
            page,
            row_limit,
            ..ReadCommand::all_of(&instance.table, ring, Seconds(0))
        };
        let mut found = Vec::new();
        loop {
            let result = instance.read(0, &command).await.unwrap().result;
            assert!(result.row_count() <= page.rows);
            assert_eq!(result.row_count(), result.iter().count() as u64);
            found.extend(rows_of(&result));
            match result.more {
                None => break,
                more => command.resume = more,
            }
        }
        assert_eq!(found, expected);
    });
}

/// Replicas compare the ends of their pages, so these must not show where the copies of a memtable have ended.
#[test]
fn a_page_with_a_limit_ends_at_the_same_position_after_a_flush() {
    run(async {
        let mut world = World::new(2);
        let instance = key_value_node(&mut world, "NONE").await;
        let mut rng = world.rng.fork("rows");
        for pk in 0..KEYS {
            write(&instance, pk, random_update(&mut rng, 100)).await;
        }
        let mut ends = [Vec::new(), Vec::new()];
        for found in &mut ends {
            for bytes in (100..3_000).step_by(20) {
                let ring = Partitions::Range {
                    start: Unbounded,
                    end: Unbounded,
                };
                let mut command = ReadCommand::all_of(&instance.table, ring, Seconds(0));
                (command.row_limit, command.page.bytes) = (Some(40), bytes);
                let result = instance.read(0, &command).await.unwrap().result;
                found.push((result.row_count(), result.more));
            }
            instance.shards[0].flush().await.unwrap();
        }
        assert!(ends[0].iter().any(|(_, more)| more.is_some()));
        assert_eq!(ends[0], ends[1]);
    });
}
