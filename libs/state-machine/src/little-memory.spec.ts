import { UnreadRangeReader, type RangeRequest, type ResponseOp } from "@quorate/mvcc";
import * as fc from "fast-check";
import {
  putRequests,
  rangeRequests,
  resolveRevisions,
  txnRequests,
} from "../../mvcc/testing/request-arbitraries";
import { deleteRequest, lease, putRequest, rangeRequest, txnRequest } from "../../mvcc/testing/requests";
import { logs } from "../testing/log-arbitraries";
import { StateFixture } from "../testing/state-fixture";
import { STATE_COLUMNS } from "./columns";
import { StateMachine } from "./state-machine";
import type { Command, CommandOutcome } from "./types";
import { isUnfinished, undoLastStep } from "./undo-log";

const RUNS = { numRuns: 100 };
const formats = fc.constantFrom(1, 2, 3, 4, 4);
const CRASH = new Error("the process ends");
const ID = lease(5n);

function stateOf(format: number, earlyWritesAfter = 1000): StateFixture {
  const state = new StateFixture({ bulkDeleteAfterKeys: earlyWritesAfter });
  state.upgrade(format, 1);
  return state;
}

/** All that members must agree on. Each cuts the events into rows in its own way. */
function contentsOf(state: StateFixture): string {
  expect(state.machine.condition.storedBytes).toBe(state.storedBytes());
  const rows = (["latest", "history", "lease"] as const).map((column) => state.rows(column));
  const meta = state.rows("meta").filter(([key]) => key !== Buffer.from("size").toString("hex"));
  // Compaction deletes an event row with one of these formats only together with the version that refers to
  // it.
  const valueRows = state.rows("event").filter(([, row]) => /^0[34]/.test(row));
  return textOf([rows, meta, valueRows, state.events(0)]);
}

function textOf(value: unknown): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, name) {
    const field = this[name];
    if (field instanceof Uint8Array) return Buffer.from(field).toString("hex");
    if (typeof field === "bigint") return `${field}`;
    const isRecord = typeof field === "object" && field !== null && !Array.isArray(field);
    return isRecord ? Object.fromEntries(Object.entries(field).sort(([a], [b]) => (a < b ? -1 : 1))) : field;
  });
}

function recover(state: StateFixture): void {
  while (isUnfinished(state.view)) {
    const batch = state.store.batch();
    undoLastStep(state.view, batch);
    batch.write({ sync: false });
  }
  state.restart();
}

/** Reads what a response has left unread, in the smallest chunks and passes. */
function completed(state: StateFixture, op: ResponseOp): unknown {
  if (op.kind === "txn")
    return {
      ...op,
      response: { ...op.response, responses: op.response.responses.map((one) => completed(state, one)) },
    };
  const { unread, ...response } = op.response;
  if (unread === undefined) return op;
  const ranges = new UnreadRangeReader(() => state.machine.current, {
    chunkBytes: 100,
    sortedBytes: () => 1200,
  });
  const kvs = [...ranges.read(unread)].flat();
  const measuring = ranges.measure(unread);
  const sizes: number[] = [];
  let next = measuring.next();
  for (; !next.done; next = measuring.next())
    for (const { key, value } of next.value) sizes.push(key.length + value.length);
  expect(sizes.sort()).toEqual(kvs.map(({ key, value }) => key.length + value.length).sort());
  const read = { range: { kvs, ...next.value }, put: { prevKv: kvs[0] }, "delete-range": { prevKvs: kvs } };
  return { kind: op.kind, response: { ...response, ...read[op.kind] } };
}

function completedOutcome(state: StateFixture, outcome: CommandOutcome): unknown {
  return outcome.ok ? { ok: true, response: completed(state, outcome.response as ResponseOp) } : outcome;
}

/** Puts before and after a deletion without an upper end, with ranges between them. */
const changingTwice = fc
  .array(
    fc.oneof(
      putRequests.map((request) => ({ kind: "put", request }) as const),
      rangeRequests.map((request) => ({ kind: "range", request }) as const),
      fc
        .tuple(putRequests, fc.boolean())
        .map(
          ([{ key }, prevKv]) =>
            ({ kind: "delete-range", request: { key, rangeEnd: Uint8Array.of(0), prevKv } }) as const,
        ),
    ),
    { minLength: 4 },
  )
  .map((success) => txnRequest({ success }));

/** Logs with many keys and transactions, so that most operations have something to change or return. */
const fullLogs = fc
  .tuple(
    fc.array(fc.tuple(fc.array(putRequests, { minLength: 4 }), fc.oneof(txnRequests, changingTwice)), {
      minLength: 3,
    }),
    logs,
  )
  .map(([rounds, log]): readonly (readonly Command[])[] => [
    ...rounds.map(([puts, txn]): Command[] => [
      ...puts.map((request) => ({ kind: "put", request }) as const),
      { kind: "txn", request: txn },
    ]),
    ...(log as Command[][]),
  ]);

// Goal: memory limits change nothing that a client or another member can see. Method: a twin without limits
// applies the same log.
describe("a member with little memory", () => {
  it("has the same rows, hashes and answers, also if it reads the responses much later", async () => {
    let [steps, unread] = [0, 0];
    await fc.assert(
      fc.property(
        fullLogs,
        formats,
        fc.constantFrom(0, 400),
        fc.constantFrom(0, 2, 1000),
        (log, format, bytes, early) => {
          const [ample, little] = [stateOf(format), stateOf(format, early)];
          const results = log.map((commands) => {
            const entry = ample.entry(...resolveRevisions(commands, ample.machine.position.revision));
            return [
              ample.apply([entry]),
              little.applyInSteps(entry, bytes, () => (steps += 1), { responseBytesMax: bytes }),
            ] as const;
          });
          expect(contentsOf(little)).toBe(contentsOf(ample));
          for (const [expected, { outcomes, counts, changedPrefixes }] of results) {
            unread += Number(textOf(outcomes).includes("unread"));
            expect(textOf(outcomes[0]!.map((outcome) => completedOutcome(little, outcome)))).toBe(
              textOf(expected.outcomes[0]),
            );
            expect(counts).toEqual(expected.counts);
            expect(
              expected.changedPrefixes.filter((key) => !changedPrefixes.some((one) => key.startsWith(one))),
            ).toEqual([]);
          }
        },
      ),
      RUNS,
    );
    expect(Math.min(steps, unread)).toBeGreaterThan(50);
  });

  it("shows readers the state before an unfinished entry, and returns to that state after a crash", async () => {
    await fc.assert(
      fc.property(
        fullLogs,
        formats,
        fc.integer({ min: 1, max: 4 }),
        rangeRequests,
        (log, format, crashAfter, range) => {
          const state = stateOf(format, 0);
          const rows = () => textOf(STATE_COLUMNS.map((column) => state.rows(column)));
          for (const commands of log) {
            const { revision } = state.machine.position;
            const entry = state.entry(...resolveRevisions(commands, revision));
            const slice = (request: RangeRequest) =>
              new StateMachine({ cacheBytesMax: 0 }, { view: state.view }).read({ kind: "slice", request });
            const read = () =>
              textOf([slice(resolveRevisions(range, revision)), slice(rangeRequest("\0", "\0"))]);
            const before = [read(), rows()];
            let steps = 0;
            try {
              state.applyInSteps(entry, 0, () => {
                if (++steps === crashAfter) throw CRASH;
              });
            } catch (error) {
              if (error !== CRASH) throw error;
              const meanwhile = read();
              recover(state);
              expect([meanwhile, rows()]).toEqual(before);
              state.apply([entry]);
            }
          }
        },
      ),
      RUNS,
    );
  });

  it("reads any range in chunks as it reads it at once", async () => {
    await fc.assert(
      fc.property(
        fc.array(putRequests, { minLength: 20 }),
        formats,
        fc.array(rangeRequests, { minLength: 10 }),
        (puts, format, ranges) => {
          const state = stateOf(format);
          state.apply([state.entry(...puts.map((request) => ({ kind: "put", request }) as const))]);
          for (const request of resolveRevisions(ranges, state.machine.position.revision)) {
            const unread = state.machine.read({ kind: "unread", request });
            const read = unread.ok
              ? { ok: true, ...(completed(state, unread as ResponseOp) as object) }
              : unread;
            expect(textOf(read)).toBe(textOf(state.machine.read({ kind: "range", request })));
          }
        },
      ),
      RUNS,
    );
  });

  const keyAt = (at: number) => `k${String(at).padStart(5, "0")}`;
  const putsOf = (count: number, rest: object, value = ""): Command => ({
    kind: "txn",
    request: txnRequest({
      success: Array.from({ length: count }, (_, at) => ({
        kind: "put",
        request: putRequest(keyAt(at), value, rest),
      })),
    }),
  });

  it.each<[string, Command]>([
    ["a deletion", { kind: "delete-range", request: deleteRequest("k", "l") }],
    ["the end of a lease", { kind: "lease-revoke", request: { id: ID } }],
    ["a transaction", putsOf(4500, { ignoreValue: true })],
  ])("divides %s with thousands of keys", (_what, command) => {
    const [ample, little] = [stateOf(4), stateOf(4)];
    for (const state of [ample, little])
      state.apply([
        state.entry(
          { kind: "lease-grant", request: { id: ID, ttlSeconds: 9 } },
          putsOf(4500, { lease: ID }, "value"),
        ),
      ]);
    const moved = [
      putRequest("k02000+", "", { lease: ID }),
      putRequest("k03000"),
      putRequest("k9", "", { lease: ID }),
    ];
    const entry = ample.entry(...moved.map((request) => ({ kind: "put", request }) as const), command);
    let steps = 0;
    const { outcomes } = little.applyInSteps(entry, 100_000, () => (steps += 1));
    expect(textOf(outcomes) === textOf(ample.apply([entry]).outcomes)).toBe(true);
    expect(contentsOf(little) === contentsOf(ample)).toBe(true);
    expect(steps).toBeGreaterThanOrEqual(4);
  });

  it.each([1, 3, 4])("divides a transaction that puts and deletes the same keys, in format %d", (format) => {
    const [ample, little] = [stateOf(format), stateOf(format)];
    for (const state of [ample, little]) state.apply([state.entry(putsOf(4500, {}, "value"))]);
    const put = (at: number) => ({ kind: "put", request: putRequest(keyAt(at), "other value") }) as const;
    const clear = { kind: "delete-range", request: deleteRequest("k", "\0", true) } as const;
    const success = [put(1), put(4400), put(5000), clear, put(2), put(2500), put(5001)];
    const entry = ample.entry({ kind: "txn", request: txnRequest({ success }) });
    let steps = 0;
    const { outcomes } = little.applyInSteps(entry, 100_000, () => (steps += 1), { responseBytesMax: 0 });
    expect(steps).toBeGreaterThanOrEqual(4);
    const expected = ample.apply([entry]).outcomes[0]![0];
    expect(textOf(completedOutcome(little, outcomes[0]![0]!)) === textOf(expected)).toBe(true);
    expect(contentsOf(little) === contentsOf(ample)).toBe(true);
  });

  it.each([1, 2, 3, 4])("leaves ranges unread between two changes of one key, in format %d", (format) => {
    const [ample, little] = [stateOf(format), stateOf(format)];
    for (const state of [ample, little]) state.apply([state.entry(putsOf(3, {}, "old"))]);
    const all = { kind: "range", request: rangeRequest("a", "\0", { sortOrder: "descend" }) } as const;
    const put = (key: string) => ({ kind: "put", request: putRequest(key, "interim") }) as const;
    const clear = { kind: "delete-range", request: deleteRequest(keyAt(1), "\0", true) } as const;
    const entry = ample.entry({
      kind: "txn",
      request: txnRequest({ success: [put("z"), all, clear, all, put(keyAt(2)), all] }),
    });
    const outcome = little.applyInSteps(entry, 0, () => undefined, { responseBytesMax: 0 }).outcomes[0]![0]!;
    expect(textOf(outcome).match(/unread/g)).toHaveLength(4);
    expect(textOf(completedOutcome(little, outcome))).toBe(textOf(ample.apply([entry]).outcomes[0]![0]));
  });

  it("answers at once hundreds of requests that each return the first of hundreds of keys, as those of a lock do", () => {
    const state = stateOf(4);
    state.apply([state.entry(putsOf(250, {}))]);
    const first = {
      kind: "range",
      request: rangeRequest("k", "l", { sortOrder: "ascend", sortTarget: "create", limit: 1 }),
    } as const;
    const commands = Array<Command>(250).fill({ kind: "txn", request: txnRequest({ success: [first] }) });
    expect(
      textOf(state.apply([state.entry(...commands)], { responseBytesMax: 2 << 20 }).outcomes),
    ).not.toContain("unread");
  });

  it("reports the values that a command has written again, and no cost for a small command", () => {
    const state = stateOf(4);
    state.apply([state.entry(putsOf(2, {}, "v".repeat(50_000)))]);
    const { outcomes, costs } = state.apply([
      state.entry(putsOf(2, { ignoreValue: true }), { kind: "put", request: putRequest("small") }),
    ]);
    const [large, small] = outcomes[0]!.map((outcome) => costs?.get(outcome));
    expect([large?.keptValues.map(({ bytes }) => bytes), small]).toEqual([[50_000, 50_000], undefined]);
    expect(Math.round(large!.bytes / 100_000)).toBe(2);
  });
});
