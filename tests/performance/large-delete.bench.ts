import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";

import { clientTls } from "../harness/certificate-folder";
import { CallError, EtcdClient } from "../harness/etcd-client";
import { EtcdWatch } from "../harness/etcd-watch";
import { eventually } from "../harness/eventually";
import { threadUsage } from "../harness/thread-usage";
import { startStackedTargets, type StackedTarget } from "./stacked-targets";

const usage = `Removes many keys at once from Quorate and from etcd, one after the other, and measures how long the calls of others
wait meanwhile.

  --keys N         keys that are removed (250000)
  --value-bytes N  size of their values (100)
  --watch          a watcher gets the deletions
  --members N      members of each cluster, 1 or 3 (1)
  --rounds N       measurements of everything (3)
  --program DIR    also measures another build of Quorate: the folder of its checkout
  --only WORDS     of revoke, expiry, leases, delete, prev-kv, txn, compare, compaction; separated by commas`;

const PREFIX = "large-delete/";
const RANGE = { key: Buffer.from(PREFIX), rangeEnd: Buffer.from("large-delete0") };
/** The lease that is renewed meanwhile. */
const OTHER_LEASE = { ID: 2 ** 40 };
const OTHER = Buffer.from("other");
/** The version is greater than 0. */
const EXISTS = { result: 1, target: 0, version: 0 };
const KEYS_IN_TXN = 100;
const WRITERS = 8;
const PROBE_EVERY_MS = 2;
/** For the other probes, so that they add little processor time. */
const SELDOM_MS = 20;
/** gRPC status code. */
const UNAVAILABLE = 14;
const DEADLINE_MS = 300_000;
const LEASE_SECONDS = 20;
/** The time that keys with their own leases get to be written. */
const FILL_MS = 3000;
const FILL_MS_PER_LEASE = 1;
const LONG_LEASE_SECONDS = 3600;

/** Costly requests. In "leases" each key has its own lease, and all expire. "compare" only compares all keys. */
const KINDS = ["revoke", "expiry", "leases", "delete", "prev-kv", "txn", "compare", "compaction"] as const;
type Kind = (typeof KINDS)[number];

interface Target {
  readonly name: string;
  readonly openWatch: () => EtcdWatch;
  readonly client: EtcdClient;
  /** Further connections: one for each kind of call that is measured. */
  readonly probes: readonly [EtcdClient, EtcdClient, EtcdClient, EtcdClient];
  readonly pids: () => readonly number[];
}

interface Load {
  readonly keys: number;
  readonly value: Buffer;
  readonly isWatched: boolean;
}

interface Figures {
  /** The longest calls of others, in milliseconds. */
  readonly put: number;
  readonly get: number;
  readonly serializable: number;
  readonly renewal: number;
  /** The processor time of all members, in milliseconds. */
  readonly cpu: number;
  /** That of the busiest thread, which the wait depends on in Quorate. etcd's work moves from thread to thread. */
  readonly busiest: number;
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      keys: { type: "string", default: "250000" },
      "value-bytes": { type: "string", default: "100" },
      watch: { type: "boolean", default: false },
      members: { type: "string", default: "1" },
      rounds: { type: "string", default: "3" },
      program: { type: "string" },
      only: { type: "string", default: KINDS.join() },
    },
  });
  const [keys, members, rounds] = [values.keys, values.members, values.rounds].map(Number) as [
    number,
    number,
    number,
  ];
  const kinds = KINDS.filter((kind) => values.only.split(",").includes(kind));
  if (!(keys >= KEYS_IN_TXN) || !(rounds >= 1) || ![1, 3].includes(members) || kinds.length === 0)
    throw new TypeError("an option has a wrong value");
  const load = { keys, value: Buffer.alloc(Number(values["value-bytes"]), "v"), isWatched: values.watch };
  await using cleanUp = new AsyncDisposableStack();
  const builds = values.program === undefined ? [] : [values.program];
  const targets = await Promise.all((await startStackedTargets(cleanUp, { members, builds })).map(connectTo));
  for (const { client } of targets) await client.leaseGrant({ ...OTHER_LEASE, TTL: LEASE_SECONDS });
  const ended = new AbortController();
  cleanUp.defer(() => ended.abort());
  for (const { client } of targets) void renew(client, OTHER_LEASE.ID, ended.signal);
  for (const kind of kinds) {
    const all: Figures[][] = targets.map(() => []);
    for (let round = 0; round < rounds; round += 1) {
      // Every second round runs backwards, because the load of the machine changes.
      const order = [...targets.keys()];
      for (const at of round % 2 === 0 ? order : order.reverse())
        all[at]!.push(await measure(targets[at]!, kind, load));
    }
    for (const [at, { name }] of targets.entries()) {
      const ratio = (of: keyof Figures): string => (median(all[at]!, of) / median(all[0]!, of)).toFixed(2);
      console.log(
        `${kind}: ${name} ${describe(all[at]!)}; of etcd's time put ${ratio("put")}, get ${ratio("get")}, ` +
          `processors ${ratio("cpu")}`,
      );
    }
  }
  ended.abort();
  for (const { client, probes } of targets) for (const one of [client, ...probes]) one.close();
}

async function connectTo({ name, leader, pids, certificates }: StackedTarget): Promise<Target> {
  const [address, tls] = [await leader(), clientTls(certificates)];
  const connect = (): EtcdClient => new EtcdClient({ address, tls, deadlineMs: DEADLINE_MS });
  const openWatch = (): EtcdWatch => new EtcdWatch(address, {}, undefined, tls);
  return { name, openWatch, client: connect(), probes: [connect(), connect(), connect(), connect()], pids };
}

let nextLease = 1;

async function measure(
  { openWatch, client, probes, pids }: Target,
  kind: Kind,
  load: Load,
): Promise<Figures> {
  const { keys, value, isWatched } = load;
  const isLeased = kind === "revoke" || kind === "expiry";
  const ID = isLeased ? nextLease++ : 0;
  const TTL = kind === "expiry" ? LEASE_SECONDS : LONG_LEASE_SECONDS;
  if (isLeased) await client.leaseGrant({ ID, TTL });
  const renewals = new AbortController();
  if (kind === "expiry") void renew(client, ID, renewals.signal);
  await (kind === "leases" ? fillWithLeases(client, load) : fill(client, keys, value, ID));
  const watch = isWatched ? openWatch() : undefined;
  watch?.create(RANGE);
  const { header } = await client.range({ key: OTHER });
  if (kind === "compaction") await client.deleteRange(RANGE);
  await pause(1000); // until memtables are written, which would disturb the measurement
  const over = new AbortController();
  const [putter, getter, localGetter, renewer] = probes;
  const longest = Promise.all([
    longestCall(() => putter.put({ key: OTHER, value: OTHER }), over.signal),
    longestCall(() => getter.range({ key: OTHER }), over.signal),
    longestCall(() => localGetter.range({ key: OTHER, serializable: true }), over.signal, SELDOM_MS),
    longestCall(() => renewer.leaseKeepAlive([OTHER_LEASE]), over.signal, SELDOM_MS),
  ]);
  longest.catch(() => undefined); // reported below
  const before = threadUsage(pids());
  renewals.abort();
  const removal: Readonly<Record<Kind, () => Promise<unknown>>> = {
    revoke: () => client.leaseRevoke({ ID }),
    expiry: () => Promise.resolve(),
    leases: () => Promise.resolve(),
    delete: () => client.deleteRange(RANGE),
    "prev-kv": () => client.deleteRange({ ...RANGE, prevKv: true }),
    compare: () =>
      client.txn({ compare: [{ ...RANGE, ...EXISTS }], success: [{ requestPut: { key: OTHER } }] }),
    txn: () => client.txn({ success: deletions(keys) }),
    compaction: () => client.compact({ revision: header!.revision!, physical: true }),
  };
  // On a busy machine the call may time out. The keys are then removed all the same.
  await removal[kind]().catch(isTemporary);
  while (kind !== "compare" && (await hasKeys(client, keys).catch(isTemporary))) await pause(50);
  if (kind !== "compare" && watch !== undefined)
    await eventually("all events", { withinMs: DEADLINE_MS }, () => watch.events.length >= keys);
  await pause(100);
  const spent = [...threadUsage(pids())].map(
    ([thread, { cpuMs }]) => cpuMs - (before.get(thread)?.cpuMs ?? 0),
  );
  over.abort();
  const [put, get, serializable, renewal] = await longest;
  watch?.close();
  await client.deleteRange(RANGE);
  return {
    put,
    get,
    serializable,
    renewal,
    cpu: spent.reduce((sum, ms) => sum + ms, 0),
    busiest: Math.max(...spent),
  };
}

/** Reads only one key, because a count would have to pass all deleted ones. */
async function hasKeys(client: EtcdClient, keys: number): Promise<boolean> {
  const { count } = await client.range({ key: keyAt(keys - 1) });
  return count!.toString() !== "0";
}

async function fill(client: EtcdClient, keys: number, value: Buffer, lease: number): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keys) {
      const from = next;
      next += KEYS_IN_TXN;
      const success = Array.from({ length: KEYS_IN_TXN }, (_, at) => ({
        requestPut: { key: keyAt(from + at), value, lease },
      }));
      await client.txn({ success });
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
}

/** All leases end within the same second. */
async function fillWithLeases(client: EtcdClient, { keys, value }: Load): Promise<void> {
  const end = performance.now() + FILL_MS + keys * FILL_MS_PER_LEASE;
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keys) {
      const key = keyAt(next++);
      const ID = nextLease++;
      await client.leaseGrant({ ID, TTL: Math.ceil((end - performance.now()) / 1000) });
      await client.put({ key, value, lease: ID });
    }
  };
  await Promise.all(Array.from({ length: KEYS_IN_TXN }, write));
}

function keyAt(at: number): Buffer {
  return Buffer.from(`${PREFIX}${String(at).padStart(9, "0")}`);
}

/** Deletes all keys with as many operations as a transaction may have. */
function deletions(keys: number) {
  const step = Math.ceil(keys / KEYS_IN_TXN);
  return Array.from({ length: KEYS_IN_TXN }, (_, at) => ({
    requestDeleteRange: { key: keyAt(at * step), rangeEnd: keyAt((at + 1) * step) },
  }));
}

async function renew(client: EtcdClient, ID: number, end: AbortSignal): Promise<void> {
  while (!end.aborted) {
    await client.leaseKeepAlive([{ ID }]).catch(isTemporary);
    await pause((LEASE_SECONDS * 1000) / 4, undefined, { signal: end }).catch(() => undefined);
  }
}

async function longestCall(
  call: () => Promise<unknown>,
  end: AbortSignal,
  everyMs = PROBE_EVERY_MS,
): Promise<number> {
  let longest = 0;
  while (!end.aborted) {
    const from = performance.now();
    // A server may refuse calls that wait for too long. The client then still waits.
    while (await call().then(() => false, isTemporary)) await pause(PROBE_EVERY_MS);
    longest = Math.max(longest, performance.now() - from);
    await pause(everyMs);
  }
  return longest;
}

function isTemporary(error: unknown): true {
  if (error instanceof CallError && error.code === UNAVAILABLE) return true;
  throw error;
}

function median(all: readonly Figures[], of: keyof Figures): number {
  return all.map((figures) => figures[of]).sort((a, b) => a - b)[Math.floor(all.length / 2)]!;
}

function describe(all: readonly Figures[]): string {
  const list = (of: keyof Figures): string => all.map((figures) => figures[of].toFixed(0)).join(", ");
  return (
    `longest put ${list("put")} ms, longest linearizable get ${list("get")} ms, ` +
    `serializable get ${list("serializable")} ms, renewal ${list("renewal")} ms, ` +
    `processors ${list("cpu")} ms, busiest thread ${list("busiest")} ms`
  );
}

main().catch((error: unknown) => {
  if (error instanceof TypeError) console.error(`${error.message}\n\n${usage}`);
  else console.error(error);
  process.exitCode = 1;
});
