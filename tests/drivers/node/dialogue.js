// What an application written with the Node.js driver does: connect, create, insert, select.
//
//     node dialogue.js HOST PORT
'use strict';
const assert = require('assert');
const cassandra = require('cassandra-driver');

const [host, port] = process.argv.slice(2);

async function conditionalWrites(client) {
  const values = (result) => result.rows.map((row) => row.values());
  await client.execute('CREATE TABLE dialogue_node.conditional (pk int, ck int, v int, PRIMARY KEY (pk, ck))');
  const insert = 'INSERT INTO dialogue_node.conditional (pk, ck, v) VALUES (1, 1, 10) IF NOT EXISTS';
  assert.ok((await client.execute(insert)).wasApplied());
  assert.deepStrictEqual(values(await client.execute(insert)), [[false, 1, 1, 10]]);
  const update = 'UPDATE dialogue_node.conditional SET v = ? WHERE pk = 1 AND ck = 1 IF v = ?';
  assert.deepStrictEqual(values(await client.execute(update, [11, 10], { prepare: true })), [[true]]);
  assert.deepStrictEqual(values(await client.execute(update, [12, 10], { prepare: true })), [[false, 11]]);
  const batch = (ck) => client.batch([
    { query: update, params: [12, 11] },
    { query: 'INSERT INTO dialogue_node.conditional (pk, ck, v) VALUES (1, ?, 20)', params: [ck] },
  ], { prepare: true });
  assert.ok((await batch(2)).wasApplied());
  assert.deepStrictEqual(values(await batch(3)), [[false, 1, 1, 12]]);
  const serial = { consistency: cassandra.types.consistencies.serial };
  const read = await client.execute('SELECT ck, v FROM dialogue_node.conditional WHERE pk = 1', [], serial);
  assert.deepStrictEqual(values(read), [[1, 12], [2, 20]]);
}

async function counters(client) {
  await client.execute('CREATE TABLE dialogue_node.counted (id int PRIMARY KEY, hits counter)');
  const query = 'UPDATE dialogue_node.counted SET hits = hits + ? WHERE id = ?';
  await client.execute(query, [5, 1], { prepare: true });
  await client.batch([[2, 1], [3, 1], [-4, 2]].map((params) => ({ query, params })), { prepare: true, counter: true });
  const result = await client.execute('SELECT hits FROM dialogue_node.counted WHERE id IN (1, 2)');
  assert.deepStrictEqual(result.rows.map((row) => row.hits.toNumber()), [10, -4]);
}

async function transactions(client) {
  await client.execute("DROP KEYSPACE IF EXISTS dialogue_node_log");
  await client.execute("CREATE KEYSPACE dialogue_node_log WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}");
  await client.execute("CREATE TABLE dialogue_node.accounts (name text PRIMARY KEY, balance int) WITH transactional_mode = 'full'");
  await client.execute("CREATE TABLE dialogue_node_log.transfers (id int PRIMARY KEY, amount int) WITH transactional_mode = 'full'");
  const options = { prepare: true, consistency: cassandra.types.consistencies.quorum };
  const open = `
    BEGIN TRANSACTION
      INSERT INTO dialogue_node.accounts (name, balance) VALUES (?, ?);
      INSERT INTO dialogue_node.accounts (name, balance) VALUES (?, ?);
    COMMIT TRANSACTION`;
  assert.strictEqual((await client.execute(open, ['ann', 100, 'bob', 0], options)).first(), null);
  const transfer = `
    BEGIN TRANSACTION
      LET payer = (SELECT balance FROM dialogue_node.accounts WHERE name = :payer);
      LET earlier = (SELECT amount FROM dialogue_node_log.transfers WHERE id = :id);
      SELECT payer.balance, earlier.amount;
      IF earlier IS NULL AND payer.balance >= :amount THEN
        UPDATE dialogue_node.accounts SET balance -= :amount WHERE name = :payer;
        UPDATE dialogue_node.accounts SET balance += :amount WHERE name = :payee;
        INSERT INTO dialogue_node_log.transfers (id, amount) VALUES (:id, :amount);
      END IF
    COMMIT TRANSACTION`;
  // The second attempt finds the first, and changes nothing.
  for (const expected of [[100, null], [70, 30]]) {
    const row = (await client.execute(transfer, { id: 7, payer: 'ann', payee: 'bob', amount: 30 }, options)).first();
    assert.deepStrictEqual([row['payer.balance'], row['earlier.amount']], expected);
  }
  const read = 'BEGIN TRANSACTION SELECT name, balance FROM dialogue_node.accounts WHERE name IN (?, ?); COMMIT TRANSACTION';
  const balances = await client.execute(read, ['ann', 'bob'], options);
  assert.deepStrictEqual(balances.rows.map((row) => row.values()), [['ann', 70], ['bob', 30]]);
}

// Prints where the default policy, which is token-aware, sends each read, for ../routing.py.
async function routedReads(client) {
  for (let key = 0; key < Number(process.env.DIALOGUE_ROUTED_KEYS || 0); key++) {
    const result = await client.execute('SELECT name FROM dialogue_node.t WHERE pk = ?', [key], { prepare: true });
    console.log(`routed ${key} ${result.info.queriedHost.split(':')[0]}`);
  }
}

async function main() {
  const client = new cassandra.Client({
    contactPoints: [`${host}:${port}`],
    // The driver takes no ports from the peer tables: without this it seeks the other nodes on 9042.
    protocolOptions: { port: Number(port) },
    localDataCenter: process.env.DIALOGUE_DATACENTER || 'datacenter1',
  });
  await client.connect();
  try {
    await client.execute('DROP KEYSPACE IF EXISTS dialogue_node');
    await client.execute("CREATE KEYSPACE dialogue_node WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}");
    await client.execute('CREATE TABLE dialogue_node.t (pk int, ck timeuuid, name text, tags set<text>, m map<text, int>, PRIMARY KEY (pk, ck))');
    const insert = 'INSERT INTO dialogue_node.t (pk, ck, name, tags, m) VALUES (?, ?, ?, ?, ?)';
    for (let i = 0; i < 25; i++) {
      await client.execute(insert, [1, cassandra.types.TimeUuid.now(), `name ${i}`, ['b', 'a'], { x: i }], { prepare: true });
    }
    await client.batch([
      { query: insert, params: [2, cassandra.types.TimeUuid.now(), 'batched', ['t'], { y: 1 }] },
      { query: insert, params: [2, cassandra.types.TimeUuid.now(), null, null, null] },
    ], { prepare: true });
    const result = await client.execute('SELECT * FROM dialogue_node.t WHERE pk = ?', [1], { prepare: true, fetchSize: 10 });
    assert.strictEqual(result.rows.length, 10);
    assert.ok(result.pageState);
    assert.deepStrictEqual(result.rows[3].tags, ['a', 'b']);
    assert.strictEqual(result.rows[3].m.x, 3);
    let streamed = 0;
    for await (const row of client.stream('SELECT name FROM dialogue_node.t WHERE pk = 1', [], { prepare: true, fetchSize: 7, autoPage: true })) {
      assert.strictEqual(row.name, `name ${streamed}`);
      streamed++;
    }
    assert.strictEqual(streamed, 25);
    const batched = await client.execute('SELECT name FROM dialogue_node.t WHERE pk = 2');
    assert.deepStrictEqual(batched.rows.map((row) => row.name), ['batched', null]);
    await assert.rejects(client.execute('SELECT nope FROM dialogue_node.t'), { code: 0x2200 });
    const table = await client.metadata.getTable('dialogue_node', 't');
    assert.deepStrictEqual(table.columns.map((column) => column.name).sort(), ['ck', 'm', 'name', 'pk', 'tags']);
    await conditionalWrites(client);
    await counters(client);
    if (process.env.DIALOGUE_TRANSACTIONS === '1') await transactions(client);
    await routedReads(client);
  } finally {
    await client.shutdown();
  }
  console.log('node: connect, create, insert, select ok');
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
