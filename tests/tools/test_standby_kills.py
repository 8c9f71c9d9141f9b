"""Bank transfers go on while the source, the follower and the standby are killed. `STANDBY_SEED` chooses other kills."""

import os
import random
import time

from pairs import STRONG, wait
from workload import repeating

SEED = int(os.environ.get("STANDBY_SEED", "1"))
KILLS = 50
CUSTOMERS = range(4)
BALANCE = 1_000
SCHEMA = [
    f"CREATE TABLE $checking (id int PRIMARY KEY, balance int, transfers int, card int) WITH {STRONG}",
    f"CREATE TABLE $savings (id int PRIMARY KEY, balance int, transfers int) WITH {STRONG}",
    f"CREATE TABLE $receipts (id int, number int, PRIMARY KEY (id, number)) WITH {STRONG}",
    "CREATE UNIQUE INDEX ON $checking (card)",
]
OPEN = """BEGIN TRANSACTION
    INSERT INTO $checking (id, balance, transfers, card) VALUES ({id}, {balance}, 0, {id});
    INSERT INTO $savings (id, balance, transfers) VALUES ({id}, {balance}, 0);
    INSERT INTO $receipts (id, number) VALUES ({id}, -1);
COMMIT TRANSACTION"""
# It also swaps two cards, and replaces the payer's receipt.
TRANSFER = """BEGIN TRANSACTION
    LET payer = (SELECT card FROM $checking WHERE id = {payer});
    LET payee = (SELECT card FROM $checking WHERE id = {payee});
    UPDATE $checking SET balance -= {amount}, transfers += 1, card = payee.card WHERE id = {payer};
    UPDATE $checking SET card = payer.card WHERE id = {payee};
    UPDATE $savings SET balance += {amount}, transfers += 1 WHERE id = {payee};
    DELETE FROM $receipts WHERE id = {payer};
    INSERT INTO $receipts (id, number) VALUES ({payer}, {number});
COMMIT TRANSACTION"""
LETS = """LET c{0} = (SELECT * FROM $checking WHERE id = {0}); LET s{0} = (SELECT * FROM $savings WHERE id = {0});
    LET r{0} = (SELECT * FROM $receipts WHERE id = {0} LIMIT 1);"""
FIELDS = ("c{}.balance", "s{}.balance", "c{}.transfers", "s{}.transfers", "c{}.card", "r{}.number")
AUDIT = f"""BEGIN TRANSACTION {" ".join(map(LETS.format, CUSTOMERS))}
    SELECT {", ".join(field.format(customer) for customer in CUSTOMERS for field in FIELDS)};
COMMIT TRANSACTION"""


class Bank:
    def __init__(self, pair):
        self.pair = pair
        # The transfers that the source has acknowledged, and those that the standby has shown.
        self.acknowledged = self.shown = 0
        pair.source.cql(*SCHEMA, *(OPEN.format(id=customer, balance=BALANCE) for customer in CUSTOMERS))

    def transfer(self, rng, step):
        payer, payee = rng.sample(CUSTOMERS, 2)
        statement = TRANSFER.format(payer=payer, payee=payee, amount=rng.randrange(1, 50), number=step)
        self.acknowledged += self.pair.source.attempt(statement) is not None

    def audit(self):
        """Checks one transactional read of the standby, and tells whether it got one."""
        if (rows := self.pair.standby.attempt(AUDIT)) is None:
            return False
        checking, savings, paid, received, cards, receipts = (rows[0][at :: len(FIELDS)] for at in range(len(FIELDS)))
        assert sum(checking) + sum(savings) == 2 * len(CUSTOMERS) * BALANCE, rows
        assert sum(paid) == sum(received) >= self.shown, rows
        assert sorted(cards) == list(CUSTOMERS) and None not in receipts, rows
        self.shown = sum(paid)
        return True

    def await_progress(self, run):
        """Audits until the standby has more transfers than the source has acknowledged so far."""
        goal = self.acknowledged + 1
        run.until(lambda: self.audit() and self.shown > goal)

    def promote(self, least):
        """The promoted cluster has at least so many transfers, takes more, and enforces the index."""
        standby = self.pair.standby
        assert "The data is whole up to" in self.pair.promote()
        wait(self.audit)
        assert (before := self.shown) >= least
        standby.cql(TRANSFER.format(payer=0, payee=1, amount=1, number=0))
        wait(self.audit)
        assert self.shown == before + 1
        for customer, card in standby.rows("checking", "id, card"):
            assert standby.cql(f"SELECT id FROM $checking WHERE card = {card}") == [(customer,)]
        assert "unique" in standby.refusal("INSERT INTO $checking (id, card) VALUES (99, 0)").lower()


def test_the_loss_of_the_source_leaves_whole_transfers(own_pair):
    pair = own_pair()
    bank = Bank(pair)
    with repeating(bank.transfer, SEED):
        # The copy, too, happens under load.
        run = pair.following("--standby")
        for _ in range(10):
            bank.await_progress(run)
        pair.source.node.kill()
    bank.promote(bank.shown)


def test_every_read_has_the_right_sum_whatever_is_killed(own_pair):
    pair, rng = own_pair(), random.Random(SEED)
    bank, run = Bank(pair), pair.following("--standby")
    victims = [("source", "follower", "standby")[kill % 3] for kill in range(KILLS)]
    rng.shuffle(victims)
    with repeating(bank.transfer, SEED):
        for victim in victims:
            # The other kills hit a follower that is still recovering from the last one.
            if rng.random() < 0.5:
                bank.await_progress(run)
            moment = time.monotonic() + rng.uniform(0, 0.3)
            run.until(lambda moment=moment: bank.audit() and time.monotonic() > moment)
            if victim == "follower":
                run.kill()
                assert "it is copied again" not in run.text()
                run = pair.following("--standby")
            elif victim == "standby":
                pair.standby.restart()
            else:
                pair.source.node.kill()
                wait(bank.audit)
                pair.source.restart()
        least = bank.acknowledged
        bank.await_progress(run)
        pair.source.node.kill()
    assert "it is copied again" not in run.text()
    bank.promote(least)
