// Prints the CPU time of generated calls and of handwritten prepared ones: cost.ts HOST PORT

import assert from "node:assert/strict";
import { Client, types } from "cassandra-driver";
import { encoding, Queries } from "./shop.ts";

const ROUNDS = 200;
const COLUMNS = "buyer, id, seller, product, price";
const GET = `SELECT ${COLUMNS} FROM shop.orders WHERE buyer = ? AND id = ?`;
const INSERT = `INSERT INTO shop.orders (${COLUMNS}) VALUES (?, ?, ?, ?, ?)`;
const PAGE = `SELECT ${COLUMNS} FROM shop.orders WHERE buyer = ?`;

/** Short turns in changing order, so that the machine's other work falls on both. */
async function compare(name: string, calls: number, ...both: [() => Promise<unknown>, () => Promise<unknown>]) {
  assert.deepEqual(await both[0](), await both[1]());
  const times: [number[], number[]] = [[], []];
  for (let turn = 0; turn < ROUNDS; turn++) {
    for (const side of turn % 2 ? ([0, 1] as const) : ([1, 0] as const)) {
      const start = process.cpuUsage();
      for (let call = 0; call < calls; call++) await both[side]();
      const { user, system } = process.cpuUsage(start);
      times[side].push((user + system) / calls);
    }
  }
  console.log([name, ...times.map((each) => each.sort((a, b) => a - b)[ROUNDS / 2])].join(" "));
}

const client = new Client({ contactPoints: [process.argv.slice(2).join(":")], localDataCenter: "datacenter1", encoding });
const queries = new Queries(client);
const order = { buyer: "ann", id: types.TimeUuid.now(), seller: "bob", product: "honey", price: 7 };
for (let count = 0; count < 1000; count++) await queries.insertOrders({ ...order, id: (order.id = types.TimeUuid.now()) });
const { id } = order;
const prepare = { prepare: true };
const build = (row: types.Row) => ({ buyer: row["buyer"], id: row["id"], seller: row["seller"], product: row["product"], price: row["price"] });

await compare(
  "get",
  20,
  () => queries.getOrders({ buyer: "ann", id }),
  async () => build((await client.execute(GET, ["ann", id], prepare)).first()),
);
await compare(
  "insert",
  20,
  () => queries.insertOrders({ buyer: "bob", id, seller: "ann", product: "tea", price: 1 }),
  async () => void (await client.execute(INSERT, ["bob", id, "ann", "tea", 1], prepare)),
);
await compare(
  "1000-rows",
  1,
  async () => {
    const all = [];
    for await (const row of queries.ordersOf({ buyer: "ann" })) all.push(row);
    return all;
  },
  async () => {
    const all = [];
    for await (const row of await client.execute(PAGE, ["ann"], prepare)) all.push(build(row));
    return all;
  },
);
await client.shutdown();
