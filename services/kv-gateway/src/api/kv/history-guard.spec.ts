import { utf8, VirtualTime } from "@quorate/base";
import type { CallContext } from "../../call/api-method";
import { toClientStatus, type RequestFailure } from "../../call/request-failure";
import { RoutedCall } from "../../call/routed-call";
import { HistoryGuard } from "./history-guard";

const QUOTA_BYTES = 16 * 2 ** 20;
const LARGE = new Uint8Array(99_000);
const SMALL = new Uint8Array(100);

const OK = { kind: "ok", bytes: SMALL } as const;

interface Write {
  readonly port?: number;
  readonly user?: string;
  readonly key?: string;
  readonly bytes?: Uint8Array;
}

/** A gateway whose leader tells every change at once, and compacts nothing. */
class Bench {
  readonly time = new VirtualTime();
  storeSpace = {
    revision: 0,
    quotaBytes: QUOTA_BYTES,
    freeBytes: QUOTA_BYTES,
    historyBytes: 0,
    keptMs: 300_000,
    waitMs: 280_000,
    since: 0,
  };
  readonly newest = { revision: 0 };
  readonly guard = new HistoryGuard({ tracker: this, newestSeen: this.newest }, this.time, () => undefined);
  isLive = false;

  get freePart(): number {
    return this.storeSpace.freeBytes / QUOTA_BYTES;
  }

  send({
    port = 1,
    user,
    key = "/reports/one",
    bytes = LARGE,
  }: Write): [RoutedCall, RequestFailure | undefined] {
    const call = new RoutedCall({
      kind: "put",
      bytes,
      startedAt: this.time.now(),
      deadline: Infinity,
      done: () => undefined,
    });
    call.key = utf8(key);
    const context = { client: { address: `127.0.0.1:${port}` }, caller: user && { user } } as CallContext;
    return [call, this.guard.checkWrite(call, context)];
  }

  write(write: Write): RequestFailure | undefined {
    const [call, refusal] = this.send(write);
    if (refusal !== undefined) return refusal;
    this.storeSpace.revision = this.newest.revision += 1;
    this.guard.ended(call, OK);
    this.storeSpace.freeBytes -= call.pendingBytes;
    if (!this.isLive) this.storeSpace.historyBytes += call.pendingBytes;
    return undefined;
  }

  /** @returns The first refusal; `undefined` if the store got full without one. */
  flood(writeAt: (count: number) => Write): RequestFailure | undefined {
    for (let count = 0; this.storeSpace.freeBytes > 0; count += 1) {
      const refusal = this.write(writeAt(count));
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }
}

describe("HistoryGuard", () => {
  it("refuses the connection that fills the store, and says why and for how long", () => {
    const bench = new Bench();
    expect(toClientStatus(bench.flood(() => ({}))!)).toEqual({
      code: 8,
      message:
        "quorate: this client writes too much under /reports/: history younger than 5 minutes is not compacted, and would fill the store. Try again in 5 minutes",
      retryMs: 280_000,
    });
    expect(bench.freePart).toBeCloseTo(0.15, 1);
    expect(bench.write({ port: 2 })).toBeUndefined();
    expect(bench.write({ key: "/leases/node" })).toBeUndefined();
    bench.storeSpace.freeBytes += 0.1 * QUOTA_BYTES;
    bench.storeSpace.historyBytes -= 0.1 * QUOTA_BYTES;
    expect(bench.write({})).toBeUndefined();
  });

  it("counts the values that small requests write again, also if their caller has left", () => {
    const bench = new Bench();
    let refusal: RequestFailure | undefined;
    while (refusal === undefined && bench.freePart > 0) {
      const sent = bench.send({ bytes: SMALL });
      refusal = sent[1];
      bench.storeSpace.revision = bench.newest.revision += 1;
      bench.guard.ended(sent[0], undefined);
      bench.guard.recordRewrittenValues(
        Object.assign(sent[0], { rewrittenBytes: LARGE.length, address: "127.0.0.1:1" }),
      );
      bench.storeSpace.freeBytes -= LARGE.length;
      bench.storeSpace.historyBytes += LARGE.length;
    }
    expect(refusal?.detail).toContain("this client writes too much under /reports/");
    expect(bench.freePart).toBeCloseTo(0.15, 1);
    expect(bench.write({ port: 2, bytes: SMALL })).toBeUndefined();
  });

  it("counts all connections of a user together", () => {
    const bench = new Bench();
    expect(bench.flood((port) => ({ port, user: "a" }))).toBeDefined();
    expect(bench.write({ user: "b" })).toBeUndefined();
  });

  it.each<[string, (count: number) => Write]>([
    ["small writes", () => ({ bytes: SMALL })],
    ["a new connection for each write", (count) => ({ port: 10 + count })],
    ["a new prefix for each write", (count) => ({ key: `/${count}/key`, bytes: new Uint8Array(1000) })],
  ])("keeps room for others beside a flood with %s", (_how, writeAt) => {
    const bench = new Bench();
    expect(bench.flood(writeAt)).toBeDefined();
    expect(bench.freePart).toBeGreaterThan(0.08);
    expect(bench.write({ port: 2, bytes: new Uint8Array(2000) })).toBeUndefined();
  });

  it("takes larger writes under other prefixes beside a flood over many connections", () => {
    const bench = new Bench();
    const bytes = new Uint8Array(2000);
    const refusal = bench.flood((count) => ({ port: 10 + (count % 50), bytes }));
    expect(toClientStatus(refusal!).message).toContain("this client writes too much under /reports/");
    expect(bench.write({ port: 2, key: "/pods/one" })).toBeUndefined();
  });

  it("doesn't blame a client whose write is refused only for its size", () => {
    const bench = new Bench();
    bench.storeSpace.freeBytes = 0.05 * QUOTA_BYTES;
    bench.storeSpace.historyBytes = 0.95 * QUOTA_BYTES;
    expect(toClientStatus(bench.write({})!).message).toBe(
      "quorate: the store is nearly full of history, and takes only smaller writes: history younger than 5 minutes is not compacted. Try again in 5 minutes",
    );
  });

  it("counts writes on their way until they end", () => {
    const bench = new Bench();
    const sent = Array.from({ length: 300 }, () => bench.send({}));
    expect(sent.filter(([, refusal]) => refusal === undefined)).toHaveLength(142);
    for (const [call] of sent) bench.guard.ended(call, undefined);
    expect(bench.write({})).toBeUndefined();
  });

  it.each<[string, (bench: Bench) => void]>([
    ["the leader has told their revision", (bench) => void (bench.storeSpace.revision = 7)],
    ["a second has passed", (bench) => bench.time.advance(1000)],
  ])("counts answered writes until %s", (_when, goOn) => {
    const bench = new Bench();
    bench.newest.revision = 7;
    for (const [call] of Array.from({ length: 300 }, () => bench.send({}))) bench.guard.ended(call, OK);
    expect(bench.write({})).toBeDefined();
    goOn(bench);
    expect(bench.write({})).toBeUndefined();
  });

  it.each([0.08, 0.01])("takes small writes if other gateways have left only %d of the quota", (part) => {
    const bench = new Bench();
    for (let count = 0; count < 100; count += 1) bench.send({});
    bench.storeSpace.freeBytes = part * QUOTA_BYTES;
    bench.storeSpace.historyBytes = (1 - part) * QUOTA_BYTES;
    expect(bench.write({})).toBeDefined();
    expect(bench.write({ port: 2, bytes: SMALL })).toBeUndefined();
  });

  it("forgets writes that are older than the kept history", () => {
    const bench = new Bench();
    bench.flood(() => ({}));
    bench.time.advance(600_000);
    expect(bench.write({})).toBeUndefined();
  });

  it("refuses nobody if current keys fill the store", () => {
    const bench = new Bench();
    bench.isLive = true;
    expect(bench.flood((count) => ({ key: `/live/${count}` }))).toBeUndefined();
  });
});
