// Uses the generated code against a cluster: main.ts HOST PORT messina|cassandra

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { Client, types, type ClientOptions, type ExecutionOptions, type QueryOptions } from "cassandra-driver";
import * as corners from "./corners.ts";
import * as names from "./names.ts";
import * as shop from "./shop.ts";
import { encoding, Queries, Size, Stage, type CompositesRow } from "./types.ts";

// The driver demands this class, but declares it as an interface.
const { RequestTracker } = createRequire(import.meta.url)("cassandra-driver").tracker;
const [host, port, server] = process.argv.slice(2);
/** Whether each request so far was marked as idempotent. */
const requests: boolean[] = [];
const options: ClientOptions = {
  contactPoints: [`${host}:${port}`],
  localDataCenter: "datacenter1",
  socketOptions: { connectTimeout: 180_000, readTimeout: 180_000 },
  requestTracker: Object.assign(new RequestTracker(), {
    onSuccess: (_host: unknown, _cql: unknown, _values: unknown, options: ExecutionOptions) => requests.push(options.isIdempotent()),
  }),
};
const client = new Client({ ...options, encoding });
const queries = new Queries(client);

async function natives() {
  assert.deepEqual(await queries.getNatives({ id: 1 }), {
    id: 1,
    anAscii: "plain",
    aBigint: 2n ** 63n - 1n,
    aBlob: Buffer.of(0, 255),
    aBoolean: true,
    aDate: new types.LocalDate(1969, 7, 20),
    aDecimal: types.BigDecimal.fromBuffer(types.BigDecimal.toBuffer(types.BigDecimal.fromString("-12345678901234567890.12345678900"))),
    aDouble: 0.1,
    aDuration: new types.Duration(14, 3, 1),
    aFloat: 1.5,
    anInet: types.InetAddress.fromString("2001:db8::1"),
    aSmallint: -32768,
    aText: "Grüße 🍋",
    aTime: types.LocalTime.fromString("23:59:59.999999999"),
    aTimestamp: new Date("2027-01-02T03:04:05.678Z"),
    aTimeuuid: types.TimeUuid.fromString("5b6962dd-3f90-11ef-8000-000000000001"),
    aTinyint: -128,
    aUuid: types.Uuid.fromString("123e4567-e89b-42d3-a456-426614174000"),
    aVarint: -123456789012345678901234567890n,
  });
  await assert.rejects(queries.getNatives({ id: 3 }), /an_ascii is null/);
  assert.equal(await queries.getNatives({ id: 4 }), null);
  await queries.insertNatives({ ...(await queries.getNatives({ id: 1 }))!, id: 4 });
  await client.execute("UPDATE types.natives SET a_timestamp = 9000000000000000 WHERE id = 4");
  await assert.rejects(queries.getNatives({ id: 4 }), /beyond the range of Date/);
}

async function valuesThatTheDriverWouldChange() {
  const row = { ...(await queries.getNatives({ id: 1 }))!, id: 5 };
  await assert.rejects(queries.insertNatives({ ...row, anAscii: "ő" }), /is not ASCII/);
  await assert.rejects(queries.insertNatives({ ...row, aSmallint: 1.5 }), /1.5 is not an integer/);
  await assert.rejects(queries.insertNatives({ ...row, aBigint: 2n ** 63n }), /does not fit into 64 bits/);
  await assert.rejects(queries.visit({ page: "home", views: -(2n ** 63n) - 1n }), /does not fit into 64 bits/);
}

async function rowAfterAnEmptyPage() {
  const row = { page: "home", views: 1n };
  const execute = async (_cql: string, _values: unknown[], { pageState }: QueryOptions) =>
    pageState === "01" ? { rowLength: 1, first: () => row } : { rowLength: 0, pageState: "01" };
  const paging = new Queries({ options: { encoding }, execute } as unknown as Client);
  assert.deepEqual(await paging.getVisits(row), row);
}

async function composites() {
  const expected: CompositesRow = {
    id: 1,
    aList: [2, 1, 2],
    aSet: ["a", "b"],
    aMap: new Map([[new types.LocalDate(2027, 1, 2), 2n ** 53n + 1n]]),
    byPoint: new Map([
      [{ x: 1, y: null }, [Stage.open, Stage.paid]],
      [{ x: 1, y: 2 }, []],
    ]),
    nested: [[1, 2], []],
    aTuple: [7, "", []],
    floats: [0.5, -2],
    texts: ["", "two"],
    stage: "paid in full",
    items: [{ name: "tea", size: Size.large, tags: ["green"], since: new Date("0001-01-01T00:00:00Z") }],
    home: { street: "Via Roma", place: { x: 3, y: 4 }, gift: { name: "jam", size: null, tags: [], since: null } },
    office: { street: "Corso Cavour", place: null, gift: null },
  };
  assert.deepEqual(await queries.getComposites({ id: 1 }), expected);
  const empty = await queries.getComposites({ id: 2 });
  assert.deepEqual([empty?.aList, empty?.aMap, empty?.office], [[], new Map(), null]);
  await assert.rejects(queries.getComposites({ id: 3 }), /lost is not a value of Stage/);
}

async function copies() {
  for (const id of [1, 2]) {
    await queries.insertNatives({ ...(await queries.getNatives({ id }))!, id: id + 10 });
    await queries.insertComposites({ ...(await queries.getComposites({ id }))!, id: id + 10 });
    await queries.insertOptions({ ...(await queries.getOptions({ id }))!, id: id + 10 });
  }
}

async function nullAndUnset() {
  await queries.insertOptions({ id: 5, note: "kept", numbers: [], place: { x: 1, y: 2 } });
  await queries.insertOptions({ id: 5, place: null });
  const row = { id: 5, note: "kept", data: null, number: null, numbers: [], place: null, stage: null };
  assert.deepEqual(await queries.getOptions({ id: 5 }), row);
  await queries.deleteOptions({ id: 5 });
  assert.equal(await queries.getOptions({ id: 5 }), null);
}

async function conditions() {
  assert.deepEqual(await queries.claim({ id: 6, note: "first" }), { applied: true, row: null });
  const second = await queries.claim({ id: 6, note: "second" });
  assert.equal(!second.applied && second.row.note, "first");
  const step = { stream: 2, number: 1, old: Stage.paid, new: Stage.open };
  assert.deepEqual(await queries.advance(step), { applied: false, row: { stage: null } });
  await queries.insertEvents({ stream: 2, number: 1, stage: Stage.open });
  assert.deepEqual(await queries.advance(step), { applied: false, row: { stage: Stage.open } });
}

async function pagesAndIdempotence() {
  for (let number = 0; number < 7; number++) await queries.insertEvents({ stream: 1, number, stage: Stage.open });
  requests.length = 0;
  const seen = [];
  for await (const event of queries.eventsOf({ stream: 1 }, { fetchSize: 3 })) seen.push([event.number, requests.length]);
  assert.deepEqual(seen, [[0, 1], [1, 1], [2, 1], [3, 2], [4, 2], [5, 2], [6, 3]]);
  requests.length = 0;
  assert.deepEqual(await queries.countEvents({ stream: 1 }), { total: 7n });
  await queries.visit({ page: "home", views: 2n });
  assert.deepEqual(requests, [true, false]);
  assert.equal((await queries.getVisits({ page: "home" }))?.views, 2n);
}

async function hostileNames() {
  const queries = new names.Queries(client);
  const values = { class: "c", aB: 1, größe: { type: 2, self: null }, decode: 3, toString_: 4 };
  const row = { type: "t", func: 1, self: names.String.self, größe: names.Error_.new, 名前: "n", values, get: 5 };
  await queries.insertClass(row);
  assert.equal((await queries.wait({ more: "t", bound: 1, import: 5 })).applied, true);
  assert.deepEqual(await queries.wait({ more: "t", bound: 2, import: 5 }), { applied: false, row: { get: null } });
  assert.partialDeepStrictEqual(await queries.getClass(row), { ...row, itSX: '"*/ \\u000a ${y} `z` \\', constructor_: null });
  assert.deepEqual(await Array.fromAsync(queries.new({ query: "t" })), [{ return: 1, self: "two\nlines\x1b\u2028" }]);
}

async function transactionsAndFeed() {
  const queries = new shop.Queries(client);
  const { position: start } = await queries.getOrdersPosition();
  await queries.insertAccounts({ name: "ann", balance: 10 });
  await queries.insertAccounts({ name: "bob", balance: 0 });
  const order = { id: types.TimeUuid.now(), buyer: "ann", seller: "bob", product: "honey", price: 7 };
  assert.deepEqual(await queries.purchase(order), { applied: true, row: { payerBalance: 10, earlierPrice: null } });
  assert.deepEqual(await queries.purchase(order), { applied: false, row: { payerBalance: 3, earlierPrice: 7 } });
  assert.deepEqual(await queries.closeAccount({ name: "bob" }), { applied: false, row: null });
  assert.deepEqual(await Array.fromAsync(queries.balances({ names: ["bob"] })), [{ name: "bob", balance: 7 }]);
  assert.deepEqual(await Array.fromAsync(queries.ordersOf({ buyer: "ann" })), [order]);

  let page: shop.Changes<shop.OrdersChange> = { changes: [], position: start };
  while (page.changes.length === 0) page = await queries.getOrdersChanges(page);
  const expected = [shop.CdcOperation.insert, shop.CdcOperation.postImage].map((operation) => [operation, "honey"]);
  assert.deepEqual(page.changes.map((change) => [change.cdcOperation, change.product]), expected);
  const idle = await queries.getOrdersChanges(page);
  assert.deepEqual(idle.changes, []);
  assert.notEqual(idle.position.length, 0);
}

async function rareTypesAndStatements() {
  const queries = new corners.Queries(client);
  const keys: corners.KeysRow = {
    id: 1,
    lists: [[], [0.5]],
    byList: new Map([[[], new Date(5)]]),
    pair: [new types.LocalDate(2027, 1, 2), types.InetAddress.fromString("192.0.2.1")],
    mixed: [[-1, [types.LocalTime.fromString("00:00:01")]]],
  };
  await queries.insertKeys(keys);
  assert.deepEqual(await queries.getKeys(keys), keys);
  await queries.insertKeys({ id: 1, pair: null });
  assert.deepEqual(await queries.getKeys(keys), { ...keys, pair: null });

  const start = await queries.getCardsPosition();
  await queries.moveTo({ id: 1, zip: 7 });
  const [change] = (await queries.getCardsChanges(start)).changes;
  assert.deepEqual([change?.home, change?.cdcDeletedElementsLabels], [{ street: null, zip: 7 }, ["old"]]);
  assert.deepEqual([(await queries.claimCard({ id: 2 })).applied, (await queries.claimCard({ id: 2 })).applied], [true, false]);
  await queries.edit({ id: 2, steps: ["a"] });
  assert.deepEqual(await queries.getCards({ id: 2 }), { id: 2, position: 0, steps: ["a"], labels: [], home: null });

  await client.execute("ALTER TYPE corners.address ADD floor int");
  const home = { street: "Via Roma", zip: 98122 };
  await queries.insertCards({ id: 3, home });
  assert.deepEqual((await queries.getCards({ id: 3 }))?.home, home);
}

/** These must not pass the type checker. */
export function mistakes() {
  // @ts-expect-error A key cannot be null.
  void queries.getOptions({ id: null });
  // @ts-expect-error A column without `?` cannot be unset.
  void queries.insertEvents({ stream: 1, number: 1 });
  // @ts-expect-error The enum has no such value.
  void queries.insertOptions({ id: 1, stage: "lost" });
}

try {
  assert.throws(() => new Queries(new Client(options)), /another encoding/);
  for (const check of [natives, composites, copies, nullAndUnset, conditions, pagesAndIdempotence, hostileNames]) await check();
  for (const check of [valuesThatTheDriverWouldChange, rowAfterAnEmptyPage]) await check();
  if (server === "messina") await Promise.all([transactionsAndFeed(), rareTypesAndStatements()]);
} finally {
  await client.shutdown();
}
