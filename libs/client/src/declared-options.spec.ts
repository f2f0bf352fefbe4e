// Goal: every call obeys an option or refuses it. Method: the declarations say which options there are, so no
// call can be forgotten.
import type { Transport } from "@quorate/transport";
import { RecipeBench } from "../testing/recipe-bench";
import { CallDeclaration } from "./calls/options";
import { compare, operation, QuorateClient, type Job, type Session, type Transaction } from "./index";

const REFUSED = { code: "INVALID_ARGUMENT", outcome: "definite" };
const bench = new RecipeBench();
const connected = jest.spyOn(bench.network, "connect");
const client = bench.client("options");
const transport = connected.mock.results[0]!.value as Transport;
const bucket = client.bucket("bucket/", { parse: (value: unknown) => value });
const queue = client.queue("queue");
const election = client.election("election");
const guard = compare.missing("absent");
const watch = client.watch("k");
let job: Job, session: Session, informer: ReturnType<typeof client.informer>;

type Call = (options: never) => unknown;
/** Returns a method as a program without types calls it. */
const untyped = (of: object, method: string): ((...given: unknown[]) => unknown) =>
  (of as Record<string, (...given: unknown[]) => unknown>)[method]!.bind(of);
const inTx =
  (call: (tx: Transaction, options: never) => unknown): Call =>
  (options) =>
    client.transact((tx) => call(tx, options));
const connection = { subscribe: () => undefined, isClosed: () => true };

/** The calls that each declaration checks. */
const CALLS: Record<string, readonly Call[]> = {
  get: [(o) => client.get("k", o)],
  range: [(o) => client.range("k", o)],
  list: [(o) => client.list("k", o).next(), (o) => client.pages("k", o).next()],
  put: [(o) => client.put("k", "v", o)],
  create: [(o) => client.create("k", "v", o)],
  update: [(o) => client.update("k", "v", 1, o)],
  touch: [(o) => client.touch("k", 10, o)],
  delete: [(o) => client.delete("k", o)],
  deleteRange: [(o) => client.deleteRange("k", o)],
  commit: [(o) => client.txn().then(operation.delete("k")).commit(o)],
  compact: [(o) => client.compact(1, o)],
  members: [(o) => client.members(o)],
  grantLease: [(o) => client.grantLease(10, o)],
  timeToLive: [(o) => client.timeToLive(1n, o)],
  mutex: [(o) => client.mutex("m", o)],
  election: [(o) => client.election("e", o)],
  session: [(o) => client.session(o)],
  history: [(o) => client.history("k", o)],
  deletedKeys: [(o) => client.deletedKeys("k", o)],
  watch: [(o) => client.watch("k", o).next()],
  informer: [(o) => client.informer("k", o).synced],
  waitFor: [(o) => informer.waitFor(1, o)],
  transact: [(o) => client.transact((tx) => tx.put("k", "v"), o), (o) => job.finish(() => undefined, o)],
  "tx.get": [
    inTx((tx, o) => untyped(tx, "get")("k", o)),
    inTx((tx, o) => untyped(bucket.in(tx), "get")("k", o)),
  ],
  "tx.delete": [
    inTx((tx, o) => untyped(tx, "delete")("k", o)),
    inTx((tx, o) => untyped(bucket.in(tx), "delete")("k", o)),
  ],
  "tx.put": [inTx((tx, o) => tx.put("k", "v", o)), inTx((tx, o) => bucket.in(tx).put("k", 1, o))],
  "tx.range": [inTx((tx, o) => tx.range("k", o))],
  "operation.put": [(o) => operation.put("k", "v", o)],
  "operation.range": [(o) => operation.range("k", o), (o) => operation.get("k", o)],
  "operation.delete": [(o) => operation.delete("k", o), (o) => operation.deleteRange("k", o)],
  "bucket.get": [(o) => bucket.get("k", o)],
  "a write to a bucket": [
    (o) => bucket.put("k", 1, o),
    (o) => bucket.create("k", 1, o),
    (o) => bucket.update("k", 1, 1, o),
  ],
  "bucket.touch": [(o) => bucket.touch("k", 10, o)],
  "bucket.delete": [(o) => bucket.delete("k", o)],
  "bucket.list": [(o) => bucket.list("k", o).next()],
  "bucket.watch": [(o) => bucket.watch("k", o).next()],
  "the wait for a lock or a leadership": [
    (o) => client.mutex("m").lock(o),
    (o) => client.mutex("m").tryLock(o),
    (o) => election.campaign("v", o),
  ],
  txn: [(o) => untyped(client, "txn")(o)],
  "a namespace or a bucket": [
    (o) => untyped(client, "namespace")("n/", o),
    (o) => untyped(client, "bucket")("b/", { parse: String }, o),
  ],
  "job.giveBack": [(o) => untyped(job, "giveBack")(o)],
  "informer.events": [(o) => untyped(informer, "events")(o)],
  forEach: [
    (o) => untyped(watch, "forEach")(String, o),
    (o) => untyped(informer.events(), "forEach")(String, o),
  ],
  observe: [(o) => election.observe(o).next()],
  "a lock or an election of a session": [
    (o) => untyped(session, "mutex")("m", o),
    (o) => untyped(session, "election")("e", o),
  ],
  queue: [(o) => client.queue("other", o)],
  "queue.add": [(o) => queue.add("job", o)],
  "queue.in(tx).add": [inTx((tx, o) => queue.in(tx).add("job", o))],
  "queue.in(tx).cancel": [
    inTx((tx, o) => (queue.in(tx).cancel as (...given: unknown[]) => unknown)("id", o)),
  ],
  "queue.list": [(o) => queue.list("waiting", o)],
  "queue.pause or resume": [(o) => queue.pause(o), (o) => queue.resume(o)],
  "queue.get": [(o) => queue.get("id", o)],
  "queue.take": [(o) => queue.take(o), (o) => queue.tryTake(o)],
  "queue.work": [(o) => queue.work(() => undefined, o)],
  "queue.reschedule": [(o) => queue.reschedule("id", o)],
  "a change of a job": [
    (o) => queue.cancel("id", o),
    (o) => queue.retry("id", o),
    (o) => queue.deleteDead("id", o),
  ],
  "job.release": [(o) => job.release(o)],
  usage: [(o) => client.inspection.usage("", o)],
  events: [(o) => client.inspection.events(o)],
  "a new member": [(o) => client.membership.add(o)],
  "a site": [(o) => client.membership.switchSite(o), (o) => client.membership.failOver(o)],
  connect: [(o) => QuorateClient.connect(o)],
  "connect with a connection": [(o) => QuorateClient.connect(o)],
  // No broker has this address, and it needs no lookup.
  tls: [(tls) => QuorateClient.connect({ servers: "127.0.0.1:0", tls })],
  "this call": [
    (o) => client.status(o),
    (o) => client.alarms(o),
    (o) => client.leases(o),
    (o) => client.revokeLease(1n, o),
    (o) => client.keepAliveOnce(1n, o),
    (o) => client.lease(10, o),
    (o) => client.auth.users(o),
    (o) => client.auth.addRole("role", o),
    (o) => client.quotas.list(undefined, o),
    (o) => client.membership.remove(1n, o),
    (o) => client.inspection.overview(o),
    (o) => election.leader(o),
    (o) => queue.counts(o),
    (o) => queue.dead(o).next(),
  ],
};

/** The required options of some calls. */
const NEEDED: Record<string, object> = {
  informer: { decode: String },
  "queue.reschedule": { delayMs: 1 },
  "a new member": { peerUrls: ["http://m:1"] },
  connect: { servers: "127.0.0.1:0" },
  "connect with a connection": { connection },
};

const SAMPLES = [true, "text", 7, 0, -1, 1.5, NaN, 7n, null, [7], {}, () => undefined];

/** @returns The error of a call that has sent nothing. */
async function refusalOf(call: Call, options: unknown): Promise<unknown> {
  const requests = jest.spyOn(transport, "request");
  try {
    await call(options as never);
    return "it was accepted";
  } catch (error) {
    return requests.mock.calls.length === 0 ? error : "it was sent";
  } finally {
    requests.mockRestore();
  }
}

beforeAll(async () => {
  await bench.settled(queue.add("job"));
  job = await bench.settled(queue.take());
  session = await bench.settled(client.session());
  informer = client.informer("k", { decode: String });
  await bench.settled(informer.synced);
  await bench.pass(100);
});

it("knows a call for each declaration", () => {
  expect(Object.keys(CALLS).sort()).toEqual([...CallDeclaration.all.keys()].sort());
});

describe.each([...CallDeclaration.all])("%s", (name, { options }) => {
  const withOption = (option: string, value: unknown): object => ({ ...NEEDED[name], [option]: value });

  it("refuses an unknown option before anything is sent, and names its options", async () => {
    for (const call of CALLS[name]!) {
      const error = await refusalOf(call, withOption("colour", "red"));
      expect(error).toMatchObject(REFUSED);
      for (const named of ['no option "colour"', ...options.keys()]) expect(String(error)).toContain(named);
    }
  });

  it("refuses a guard that is undefined", async () => {
    for (const call of CALLS[name]!)
      expect(String(await refusalOf(call, withOption("guard", undefined)))).toContain("guard");
  });

  for (const [option, { accepts }] of options)
    it(`refuses a wrong ${option} before anything is sent`, async () => {
      const wrong = SAMPLES.filter((value) => !accepts(value));
      // A check that took everything would leave nothing to try.
      expect(wrong.length).toBeGreaterThanOrEqual(SAMPLES.length - 4);
      for (const call of CALLS[name]!)
        for (const value of wrong) {
          const error = await refusalOf(call, withOption(option, value));
          expect(error).toMatchObject(REFUSED);
          expect(String(error)).toContain(`The option ${option} must be`);
        }
    });
});

it.each<[Call, object, string]>([
  [(o) => client.put("k", "v", o), { ttl: 5 }, 'Give "ttlSeconds".'],
  [(o) => client.put("k", "v", o), { version: 7 }, "use create, update"],
  [(o) => operation.put("k", "v", o), { ttlSeconds: 5 }, "Give a lease"],
  [(o) => operation.put("k", "v", o), { guard }, "Give the guard to transact"],
  [(o) => queue.add("job", o), { delay: 5 }, 'Give "delayMs".'],
  [(o) => queue.add("job", o), { jobId: "a" }, 'Give "id".'],
  [(o) => queue.add("job", o), { id: "" }, "not a text of 0 characters"],
  [(o) => queue.add("job", o), { id: "x".repeat(257) }, "not a text of 257 characters"],
  [(o) => queue.add("job", o), { id: "\ud83d" }, "not a text with U+FFFD or half of a character"],
  [(o) => queue.work(() => undefined, o), { timeoutMs: 0 }, "above 0, not 0"],
  [(o) => client.list("k", o).next(), { order: "descending" }, "Call range"],
  [(o) => client.range("k", o), { limit: 0 }, "above 0, or Infinity, not 0"],
  [(o) => client.get("k", o), { revision: -1 }, "must be a revision"],
  [(o) => client.get("k", o), AbortSignal.abort(), "must be an object, not"],
  [(o) => client.put("k", "v", o), new Map([["ttlSeconds", 5]]), "must be an object, not"],
  [(o) => client.informer("k", o).synced, {}, "needs the option decode"],
  [CALLS["tls"]![0]!, { caFile: "ca.pem" }, 'Give "trustedCaFile".'],
  [(o) => QuorateClient.connect(o), { ...NEEDED["connect"], namespace: "a/" }, "client.namespace(prefix)"],
])("says what to do instead (%#)", async (call, options, advice) => {
  expect(String(await refusalOf(call, options))).toContain(advice);
});

it("fails a write without time as not sent", async () => {
  const error = await refusalOf((o) => client.put("k", "v", o), { timeoutMs: 0 });
  expect(error).toMatchObject({ code: "DEADLINE_EXCEEDED", outcome: "definite" });
});

it("takes an option that is undefined for a missing one", async () => {
  const none = { timeoutMs: undefined, lease: undefined, ttlSeconds: undefined, colour: undefined };
  await bench.settled(client.put("missing", "v", none));
  expect(await bench.settled(client.get("missing"))).toMatchObject({ text: "v", lease: 0n });
});

it("takes a key-value or an entry as options: it gives its lease, and no condition", async () => {
  const { id } = await bench.settled(client.grantLease(60));
  await bench.settled(client.put("bucket/leased", "1", { lease: id }));
  const keyValue = (await bench.settled(client.get("bucket/leased")))!;
  const entry = (await bench.settled(bucket.get("leased")))!;
  await bench.settled(client.put("bucket/leased", "2", keyValue));
  await bench.settled(client.put("bucket/leased", "3", { ...(keyValue as object), previous: true }));
  await bench.settled(client.transact((tx) => tx.put("bucket/leased", "4", keyValue)));
  await bench.settled(bucket.put("leased", 5, entry));
  expect(await bench.settled(client.get("bucket/leased"))).toMatchObject({ text: "5", lease: id });
  await expect(client.put("k", "v", { ...(keyValue as object), ttl: 5 } as never)).rejects.toThrow(
    'no option "ttl"',
  );
  expect(await bench.settled(client.delete("bucket/leased", keyValue))).toMatchObject({ deleted: 1 });
});
