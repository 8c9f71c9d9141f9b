//! The verbs that nodes may send each other: one table, with a line per verb.

use node_env::InjectionPoint;

/// Connections of one class never wait for those of another: a heartbeat does not stand behind a page of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// Traffic that keeps the cluster together; small, answered by the control thread.
    Control,
    /// Traffic that clients wait for; answered by the shards.
    Data,
    /// Traffic that nobody waits for; answered by the shards.
    Background,
}

impl Class {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Control, Self::Data, Self::Background];

    /// Its number in the first bytes of a connection.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::Control => 0,
            Self::Data => 1,
            Self::Background => 2,
        }
    }

    /// The class with that number.
    #[must_use]
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|class| class.number() == number)
    }
}

/// How a verb that changes data proves that its sender knows where the data belongs.
#[cfg(test)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fencing {
    /// It changes no tablet.
    None,
    /// It carries the version of the topology, or the session, that it was made under.
    Token,
}

/// Something that a node can ask of another.
#[derive(Debug)]
pub struct Verb {
    /// Its number on the wire, for ever.
    pub number: u16,
    /// Its name in logs, metrics and injection points.
    pub name: &'static str,
    /// Which connections carry it.
    pub class: Class,
    /// Whether it changes anything. Such a request is never cancelled, and one without a response may have been done.
    pub mutates: bool,
    /// How it is fenced off when it comes late.
    #[cfg(test)]
    fencing: Fencing,
    /// Whether doing it twice is the same as doing it once.
    pub idempotent: bool,
    /// The feature that a peer must have to understand it; `None` for those that every version may be sent.
    pub feature: Option<&'static str>,
    /// Before it is sent.
    pub send_point: InjectionPoint,
    /// After it has arrived, before it is done.
    pub receive_point: InjectionPoint,
}

impl Verb {
    /// A verb that takes over some requests of an older one keeps its injection points.
    const fn with_points_of(self, other: &Self) -> Self {
        Self {
            send_point: other.send_point,
            receive_point: other.receive_point,
            ..self
        }
    }
}

/// Declares verbs, their injection points, and [`VERBS`].
macro_rules! verbs {
    ($(
        #[doc = $doc:literal]
        $verb:ident = $number:literal $name:literal {
            class: $class:ident, mutates: $mutates:literal, fencing: $fencing:ident, idempotent: $idempotent:literal,
            feature: $feature:expr $(, points_of: $other:ident)?
        }
    )+) => {
        $(
            #[doc = $doc]
            pub const $verb: Verb = Verb {
                number: $number,
                name: $name,
                class: Class::$class,
                mutates: $mutates,
                #[cfg(test)]
                fencing: Fencing::$fencing,
                idempotent: $idempotent,
                feature: $feature,
                send_point: InjectionPoint::new(
                    concat!("rpc_send_", $name),
                    concat!("before this node sends `", $name, "` to a peer"),
                ),
                receive_point: InjectionPoint::new(
                    concat!("rpc_receive_", $name),
                    concat!("before this node handles `", $name, "` from a peer"),
                ),
            }$(.with_points_of(&$other))?;
        )+

        /// All verbs, by number.
        pub const VERBS: &[&Verb] = &[$(&$verb),+];
    };
}

verbs! {
    /// Sends back what it was sent, on the control thread: is there somebody?
    ECHO = 1 "echo" { class: Control, mutates: false, fencing: None, idempotent: true, feature: None }
    /// Sends back what it was sent, on a shard: does it answer, and how fast?
    SHARD_ECHO = 2 "shard_echo" { class: Data, mutates: false, fencing: None, idempotent: true, feature: None }
    /// Asks a node whom it knows and whether it belongs to a cluster: from one that looks for its own.
    DISCOVER = 3 "discover" { class: Control, mutates: false, fencing: None, idempotent: true, feature: None }
    /// A group 0 Raft message. One-way: Raft retransmits.
    GROUP0 = 4 "group0" { class: Control, mutates: true, fencing: None, idempotent: true, feature: None }
    /// A heartbeat, sent twice a second. As a call, it is answered with the time.
    HEARTBEAT = 7 "alive" { class: Control, mutates: false, fencing: None, idempotent: true, feature: None }
    /// Waits until a node has a version of the schema, or a later one.
    AWAIT_SCHEMA = 8 "await_schema" { class: Data, mutates: false, fencing: None, idempotent: true, feature: None }
    /// Writes to the tables that a node keeps, as a coordinator on another node says.
    WRITE = 5 "write" { class: Data, mutates: true, fencing: Token, idempotent: true, feature: None }
    /// Reads a part of a page from the tables that a node keeps.
    READ = 6 "read" { class: Data, mutates: false, fencing: None, idempotent: true, feature: None }
    /// Reads a part of a page as mutations, tombstones included, for read repair.
    MUTATION_READ = 9 "versions" { class: Data, mutates: false, fencing: None, idempotent: true, feature: None }
    /// As `read`, but answered with a digest of the rows.
    DIGEST = 10 "digest" { class: Data, mutates: false, fencing: None, idempotent: true, feature: Some("digest_reads") }
    /// Brings a node writes that it has missed.
    HINTS = 11 "hints" { class: Background, mutates: true, fencing: Token, idempotent: true, feature: Some("hints") }
    /// A read or write whose answer comes with the steps that it took.
    TRACED = 12 "traced" { class: Data, mutates: true, fencing: Token, idempotent: true, feature: Some("traces") }
    /// Reads the Paxos state of a partition, and its rows, without a promise.
    PAXOS_READ = 13 "paxos_read" { class: Data, mutates: false, fencing: Token, idempotent: true, feature: Some("lightweight_transactions") }
    /// Asks for a Paxos promise, with the state and rows of the partition.
    PAXOS_PREPARE = 14 "paxos_prepare" { class: Data, mutates: true, fencing: Token, idempotent: true, feature: Some("lightweight_transactions") }
    /// Asks a replica to accept a Paxos proposal.
    PAXOS_PROPOSE = 15 "paxos_propose" { class: Data, mutates: true, fencing: Token, idempotent: true, feature: Some("lightweight_transactions") }
    /// Has the only replica of a partition evaluate and apply a conditional update.
    CONDITIONAL_UPDATE = 16 "conditional_update" { class: Data, mutates: true, fencing: Token, idempotent: false, feature: Some("lightweight_transactions") }
    /// Has a replica lead a counter update, and return its new totals.
    COUNTER_UPDATE = 17 "counter_update" { class: Data, mutates: true, fencing: Token, idempotent: false, feature: Some("counters") }
    /// A step of a backup or a restore. An import carries the placement of its tablets.
    BACKUP = 25 "backup" { class: Background, mutates: true, fencing: Token, idempotent: true, feature: Some("backup") }
    /// Reads the next chunk of a tablet that is streamed under a session.
    STREAM = 18 "stream" { class: Background, mutates: false, fencing: Token, idempotent: true, feature: Some("tablet_migration") }
    /// Asks for a monitoring report. A release without it says so, and the console shows that.
    REPORT = 19 "report" { class: Background, mutates: false, fencing: None, idempotent: true, feature: None }
    /// A step of a repair session.
    REPAIR = 20 "repair" { class: Background, mutates: true, fencing: Token, idempotent: true, feature: Some("repair") }
    /// Messages of the Raft groups of tablets. One-way: Raft retransmits.
    TABLET_RAFT = 21 "tablet_raft" { class: Data, mutates: true, fencing: Token, idempotent: true, feature: Some("strongly_consistent_tables") }
    /// Has the Raft leader of a tablet write, or a member pass a read barrier.
    TABLET_OPERATION = 22 "tablet_operation" { class: Data, mutates: true, fencing: Token, idempotent: false, feature: Some("strongly_consistent_tables") }
    /// As `read`, behind a Raft read barrier.
    TABLET_READ = 23 "tablet_read" { class: Data, mutates: false, fencing: None, idempotent: true, feature: Some("strongly_consistent_tables") }
    /// Asks a node for the sizes and request rates of its tablets: from the leader of group 0.
    TABLET_LOAD = 34 "tablet_load" { class: Background, mutates: false, fencing: None, idempotent: true, feature: Some("tablet_load") }
    /// A relay tells a node what has changed of the others, twice a second, and gets its heartbeat in response.
    RELAY = 28 "relay" { class: Control, mutates: false, fencing: None, idempotent: true, feature: Some("relays") }
    /// Compares or writes rows of a replica that was rebuilt without their node, or asks whether the caller is marked out.
    DELIVERY = 29 "delivery" { class: Background, mutates: true, fencing: Token, idempotent: true, feature: Some("self_healing") }
    /// Asks for a node's upgrade state and its position in group 0. A release without it says so, and is waited for.
    GROUP0_STATE = 30 "group0_state" { class: Control, mutates: false, fencing: None, idempotent: true, feature: None }
    /// A step of the recovery of group 0, for a node that has responded to `group0_state`.
    GROUP0_RECOVERY = 31 "group0_recovery" { class: Control, mutates: true, fencing: None, idempotent: false, feature: None }
    /// Has a node run a round of a view check. Its repairs are fenced writes of their own, so it may be cancelled.
    VIEW_CHECK = 35 "view_check" { class: Background, mutates: false, fencing: None, idempotent: true, feature: Some("view_check_rounds") }
    /// As `digest`, for one row, with a shorter request and a faster hash.
    ROW_DIGEST = 37 "row_digest" { class: Data, mutates: false, fencing: None, idempotent: true, feature: Some("row_digests"), points_of: DIGEST }
    /// As `traced`, for `tablet_operation` and `tablet_read`.
    TABLET_TRACED = 38 "tablet_traced" { class: Data, mutates: true, fencing: Token, idempotent: false, feature: Some("tablet_traces"), points_of: TRACED }
    /// Has a replica coordinate the read of a token range, and return the partial states of aggregates.
    AGGREGATE = 39 "aggregate" { class: Data, mutates: false, fencing: None, idempotent: true, feature: Some("parallel_aggregates") }
}

/// The verb with that number.
pub(crate) fn by_number(number: u16) -> Option<&'static Verb> {
    VERBS.iter().copied().find(|verb| verb.number == number)
}

/// The injection points of all verbs, to be registered when a node starts.
#[must_use]
pub fn points() -> Vec<InjectionPoint> {
    let both = |verb: &&'static Verb| [verb.send_point, verb.receive_point];
    VERBS.iter().flat_map(both).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn numbers_and_names_are_given_once() {
        let numbers: BTreeSet<u16> = VERBS.iter().map(|verb| verb.number).collect();
        let names: BTreeSet<&str> = VERBS.iter().map(|verb| verb.name).collect();
        assert_eq!((numbers.len(), names.len()), (VERBS.len(), VERBS.len()));
    }

    #[test]
    fn whatever_changes_data_can_be_fenced_off() {
        for verb in VERBS {
            assert!(
                !verb.mutates || verb.class == Class::Control || verb.fencing == Fencing::Token,
                "{} can come late and do harm",
                verb.name
            );
        }
    }
}
