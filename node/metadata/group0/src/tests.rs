//! Group 0 without I/O: scripts for one node, scenarios for several, and random faults from seeds.

mod backups;
mod batches;
mod capture;
mod cost;
mod incomplete_ranges;
mod messages;
mod random_faults;
mod renames;
mod restores;
mod scenarios;
mod schema_details;
mod scripts;
mod snapshots;
mod upgrades;
mod world;
