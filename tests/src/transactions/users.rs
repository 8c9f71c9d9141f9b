//! Users take names, which a unique index guards, and join teams, by which a view lists them.
//!
//! Each write sets `v` to a new value. A row that two reads find equal has therefore not changed between them, and the index and
//! the view must have shown it all that time.

use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

use node_env::{Rng as _, SeededRng};

use super::context::{Client, Context, Failure, Rows, choose, insist, int, repeat, transaction};

/// There are as many names as users, so that many claims fail.
const USERS: i32 = 4;
const TEAMS: u64 = 3;

const SELECT: &str = "SELECT id, name, team, v FROM";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct User {
    id: i32,
    name: Option<i32>,
    team: Option<i32>,
    version: Option<i32>,
}

pub(super) struct Users {
    context: Rc<Context>,
    /// The IDs of this generation, which are also its names.
    ids: Range<i32>,
}

fn is_duplicate(why: &str) -> bool {
    why.contains("Duplicate value")
}

impl Users {
    pub(super) fn new(context: Rc<Context>) -> Self {
        let first = context.generation * USERS;
        Self {
            context,
            ids: first..first + USERS,
        }
    }

    fn update(&self, id: i32, assignments: &str) -> String {
        let version = self.context.tick();
        format!("UPDATE k.users SET {assignments}, v = {version} WHERE id = {id}")
    }

    fn choose_two(&self, rng: &mut SeededRng) -> [i32; 2] {
        let pair = choose(rng, 2, self.ids.len());
        [0, 1].map(|at| self.ids.clone().nth(pair[at]).unwrap())
    }

    pub(super) async fn act(&self, client: &dyn Client, rng: &mut SeededRng) {
        let ([id, other], [name, other_name]) = (self.choose_two(rng), self.choose_two(rng));
        let team = format!("team = {}", rng.below(TEAMS));
        let claim = self.update(id, &format!("name = {name}, {team}"));
        let other_claim = self.update(other, &format!("name = {other_name}"));
        let statement = match rng.below(10) {
            0 | 1 => claim,
            2 => format!("{claim} IF name = null"),
            3 => self.update(id, &team),
            4 => self.update(id, "name = null, team = null"),
            5 => format!("DELETE FROM k.users WHERE id = {id}"),
            6 => transaction(&[], None, &[claim, other_claim]),
            7 => format!("BEGIN BATCH {claim}; {other_claim} APPLY BATCH"),
            _ => return drop(self.compare(client, name).await),
        };
        match client.run(&statement).await {
            Ok(_) => self.context.count("writes of users"),
            Err(Failure::Invalid(why)) => {
                assert!(is_duplicate(&why), "{statement} is refused: {why}");
                self.context.count("refused duplicates");
            }
            Err(Failure::NotApplied(_) | Failure::Unknown(_)) => {}
        }
    }

    fn decode(&self, rows: &Rows) -> BTreeSet<User> {
        let users = rows.iter().map(|row| User {
            id: int(&row[0]).unwrap(),
            name: int(&row[1]),
            team: int(&row[2]),
            version: int(&row[3]),
        });
        users.filter(|user| self.ids.contains(&user.id)).collect()
    }

    async fn select(&self, client: &dyn Client, from: &str) -> Result<BTreeSet<User>, Failure> {
        Ok(self.decode(&client.run(&format!("{SELECT} {from}")).await?))
    }

    /// Reads all users as of one moment, at which no two may have the same name.
    async fn snapshot(&self, client: &dyn Client) -> Result<BTreeSet<User>, Failure> {
        let ids = Vec::from_iter(self.ids.clone().map(|id| id.to_string())).join(", ");
        let select =
            format!("BEGIN TRANSACTION {SELECT} k.users WHERE id IN ({ids}); COMMIT TRANSACTION");
        let (users, mut names) = (self.decode(&client.run(&select).await?), BTreeSet::new());
        let mut taken = users.iter().filter_map(|user| user.name);
        self.context.require(
            taken.all(|name| names.insert(name)),
            format_args!("two users have the same name: {users:?}"),
        );
        Ok(users)
    }

    /// Compares the view, and the index for one name, with the users that do not change meanwhile.
    async fn compare(&self, client: &dyn Client, name: i32) -> Result<(), Failure> {
        let before = self.snapshot(client).await?;
        let in_view = self.select(client, "k.teams").await?;
        let by_name = format!("k.users WHERE name = {name}");
        let in_index = self.select(client, &by_name).await?;
        for user in before.intersection(&self.select(client, "k.users").await?) {
            for (what, found, belongs) in [
                ("view", &in_view, user.team.is_some()),
                ("index", &in_index, user.name == Some(name)),
            ] {
                let own = found.iter().filter(|other| other.id == user.id);
                self.context.require(
                    own.eq(belongs.then_some(user)),
                    format_args!("the {what} has {found:?} beside {user:?}"),
                );
            }
            self.context.count("users compared");
        }
        Ok(())
    }

    /// The view must equal its base, and a new user must get exactly the names that are free.
    pub(super) async fn finish(&self, client: &dyn Client) {
        let users = repeat("a read of all users", async || self.snapshot(client).await).await;
        let in_view = self.decode(&insist(client, &format!("{SELECT} k.teams")).await);
        self.context.require(
            users.iter().filter(|user| user.team.is_some()).eq(&in_view),
            format_args!("the view has {in_view:?} of {users:?}"),
        );
        for name in self.ids.clone() {
            let claim = self.update(-1, &format!("name = {name}"));
            let attempt = async || match client.run(&claim).await {
                Err(Failure::Invalid(why)) if is_duplicate(&why) => Ok(true),
                response => response.map(|_| false),
            };
            let is_refused = repeat(&claim, attempt).await;
            self.context.require(
                is_refused == users.iter().any(|user| user.name == Some(name)),
                format_args!("the index is wrong about the name {name} among {users:?}"),
            );
        }
    }
}
