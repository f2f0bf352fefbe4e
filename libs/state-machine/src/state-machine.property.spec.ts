import * as fc from "fast-check";
import type { LeaseRecord } from "@quorate/lease";
import { bytesToHex, readUint64 } from "@quorate/base";
import { VersionRows, type Event, type Revision, type VersionRow } from "@quorate/mvcc";
import { rangeRequest } from "../../mvcc/testing/requests";
import {
  commands as storeCommands,
  rangeRequests,
  readOnlyTxnRequests,
  resolveRevisions,
} from "../../mvcc/testing/request-arbitraries";
import { holdsValue, referredEventRow } from "../../mvcc/testing/value-rows";
import { ALL_CLEAR, alarmCommands } from "../testing/alarm-arbitraries";
import { leaseCommands, resolveSequences } from "../testing/lease-arbitraries";
import { NaiveState } from "../testing/naive-state";
import { StateFixture } from "../testing/state-fixture";
import type { Command, CommandOutcome, CommittedEntry, LeaseChange, ReadCommand } from "./types";

/*
 * Compares the state machine with a model that recomputes everything from a list of all changes. Random commands come in random
 * batches, with reads,
 * event replay, restarts and physical compaction in between. At the end every readable revision is compared again.
 */
const RUNS = Number(process.env["PROPERTY_RUNS"] ?? 1000);
/** Shrinking can take very long. After this time the smallest failure found so far is reported. */
const LIMITS = { plugins: [fc.interruptAfterTimeLimit(90_000, { failOnInterrupt: true })] };
jest.setTimeout(120_000);

type Step = fc.Command<NaiveState, StateFixture>;

class ApplyBatch implements Step {
  constructor(readonly entries: readonly (readonly Command[])[]) {}

  check = (): boolean => true;

  run(model: NaiveState, real: StateFixture): void {
    const from = model.revision + 1;
    const first = real.machine.position.index + 1;
    const lists = resolveSequences(resolveRevisions(this.entries, model.revision), model);
    const entries = lists.map((list, at) => ({ index: first + at, term: 1, commands: list }));
    const { outcomes, events, leases } = real.apply(entries);
    const expected = entries.map((entry) => entry.commands.map((command) => model.execute(command, entry)));
    same("outcomes", outcomes, expected);
    same("changes of leases", leases, model.takeChanges());
    same("leases", sorted(real.machine.leases()), sorted(model.records()));
    for (const { id } of model.records()) {
      same("attached keys", real.machine.leaseKeys(id), model.keysOf(id));
    }
    same("events", events, model.eventsFrom(from));
    same("alarms", real.machine.condition.alarms, model.alarms());
    checkStoredBytes(real);
    same(
      "position",
      { ...real.machine.position, effectHash: 0 },
      position(model, first + entries.length - 1),
    );
  }

  toString(): string {
    return `apply ${canonical(this.entries)}`;
  }
}

class Read implements Step {
  constructor(readonly command: ReadCommand) {}

  check = (): boolean => true;

  run(model: NaiveState, real: StateFixture): void {
    const command = resolveRevisions(this.command, model.revision);
    same("read", real.machine.read(command), model.read(command));
  }

  toString(): string {
    return `read ${canonical(this.command)}`;
  }
}

class Replay implements Step {
  constructor(readonly back: number) {}

  check = (): boolean => true;

  run(model: NaiveState, real: StateFixture): void {
    const from = Math.max(model.revision - this.back, model.compactRevision, 0);
    same("replay", real.events(from), model.eventsFrom(from));
  }

  toString(): string {
    return `replay the last ${this.back}`;
  }
}

class Restart implements Step {
  check = (): boolean => true;

  run(model: NaiveState, real: StateFixture): void {
    const before = real.machine.position;
    real.restart();
    same("position after restart", real.machine.position, before);
    same("alarms after restart", real.machine.condition.alarms, model.alarms());
    checkStoredBytes(real);
  }

  toString(): string {
    return "restart";
  }
}

/** Values up to this length stay in `latest`. The test has values of 0, 1 and 2 bytes. */
const INLINE_BYTES = 1;

class Upgrade implements Step {
  constructor(readonly format: number) {}

  check = (): boolean => true;

  run(_model: NaiveState, real: StateFixture): void {
    real.upgrade(this.format, INLINE_BYTES);
  }

  toString(): string {
    return `upgrade to state format ${this.format}`;
  }
}

class CompactStep implements Step {
  constructor(readonly budget: number) {}

  check = (): boolean => true;

  run(_model: NaiveState, real: StateFixture): void {
    const before = rowCount(real);
    real.compactStep(this.budget);
    if (before - rowCount(real) > this.budget) throw new Error("A compaction step went over its budget");
    checkStoredBytes(real);
  }

  toString(): string {
    return `compact ${this.budget} rows`;
  }
}

const commands = fc.oneof(
  { weight: 16, arbitrary: storeCommands },
  { weight: 4, arbitrary: leaseCommands },
  { weight: 1, arbitrary: alarmCommands },
);
const batches = fc.array(fc.array(commands, { maxLength: 5, size: "max" }), {
  minLength: 1,
  maxLength: 3,
  size: "max",
});
const steps = [
  batches.map((list) => new ApplyBatch(list)),
  batches.map((list) => new ApplyBatch(list)),
  rangeRequests.map((request) => new Read({ kind: "range", request })),
  rangeRequests.map((request) => new Read({ kind: "page", request })),
  readOnlyTxnRequests.map((request) => new Read({ kind: "txn", request })),
  fc.constant(new Read({ kind: "leases" })),
  fc.nat({ max: 12 }).map((back) => new Replay(back)),
  fc
    .constantFrom<ReadCommand>({ kind: "alarms", type: undefined }, { kind: "alarms", type: "corrupt" })
    .map((command) => new Read(command)),
  fc.constant(new ApplyBatch([ALL_CLEAR])),
  fc.constant(new Restart()),
  fc.constantFrom(2, 3, 4).map((format) => new Upgrade(format)),
  fc.integer({ min: 1, max: 6 }).map((budget) => new CompactStep(budget)),
];

/** After how many keys a deletion writes its rows at once. */
const earlyWrites = fc.constantFrom(0, 1, 2, 1000);

describe("StateMachine", () => {
  it("answers like the naive model after any sequence of steps", async () => {
    const rowBytes = fc.constantFrom(1, 40, 1 << 20);
    await fc.assert(
      fc.property(
        fc.commands(steps, { maxCommands: 30, size: "max" }),
        rowBytes,
        earlyWrites,
        fc.constantFrom(0, 1500, 4000, 1 << 20),
        (list, eventRowBytesMax, earlyWritesAfter, cacheBytesMax) => {
          const real = new StateFixture({
            eventRowBytesMax,
            bulkDeleteAfterKeys: earlyWritesAfter,
            cacheBytesMax,
          });
          const setup = { model: new NaiveState(), real };
          fc.modelRun(() => setup, list);
          checkEveryRevision(setup.model, setup.real);
          checkNothingUnreachableIsLeft(setup.real);
        },
      ),
      { numRuns: RUNS, ...LIMITS },
    );
  });

  it("reaches the same state and effect hashes without responses, wherever its cost ends a batch", async () => {
    const logs = fc.array(fc.array(commands, { maxLength: 3 }), { minLength: 1, maxLength: 12 });
    await fc.assert(
      fc.property(
        logs,
        fc.nat({ max: 30 }),
        fc.constantFrom(1, 2, 3, 4),
        earlyWrites,
        (log, rows, format, earlyWritesAfter) => {
          const lists = resolveSequences(resolveRevisions(log, 8), new NaiveState());
          const entries = lists.map((list, at): CommittedEntry => ({
            index: at + 1,
            term: 1,
            commands: list,
          }));
          const [whole, parts] = [
            new StateFixture(),
            new StateFixture({ bulkDeleteAfterKeys: earlyWritesAfter }),
          ];
          if (format > 1) for (const state of [whole, parts]) state.upgrade(format, INLINE_BYTES);
          const options = { costMax: { rows, bytes: 1000 }, awaitedIndexes: new Set<number>() };
          const hashes: number[] = [];
          while (hashes.length < entries.length)
            hashes.push(...parts.apply(entries.slice(hashes.length), options).effectHashes);
          same("effect hashes", hashes, whole.apply(entries).effectHashes);
          for (const column of ["latest", "history", "lease"] as const)
            same(column, parts.rows(column), whole.rows(column));
          same("stored events", parts.events(0), whole.events(0));
        },
      ),
    );
  });

  it("reaches the same state, outcomes and effect hash in any batches", async () => {
    const logs = fc.array(fc.array(commands, { maxLength: 3 }), { minLength: 1, maxLength: 12 });
    const splits = fc.array(fc.integer({ min: 1, max: 5 }), { minLength: 12, maxLength: 12 });
    await fc.assert(
      fc.property(
        logs,
        splits,
        fc.constantFrom(1, 2, 3, 4),
        earlyWrites,
        (log, sizes, format, earlyWritesAfter) => {
          const lists = resolveSequences(resolveRevisions(log, 8), new NaiveState());
          const entries = lists.map((list, at): CommittedEntry => ({
            index: at + 1,
            term: 1,
            commands: list,
          }));
          const whole = new StateFixture();
          const parts = new StateFixture({ eventRowBytesMax: 50, bulkDeleteAfterKeys: earlyWritesAfter });
          if (format > 1) for (const state of [whole, parts]) state.upgrade(format, INLINE_BYTES);
          const atOnce = whole.apply(entries);
          const outcomes: (readonly CommandOutcome[])[] = [];
          const events: Event[] = [];
          const leases: LeaseChange[] = [];
          for (let at = 0, turn = 0; at < entries.length; turn += 1) {
            const size = sizes[turn]!;
            const result = parts.apply(entries.slice(at, at + size));
            outcomes.push(...result.outcomes);
            events.push(...result.events);
            leases.push(...result.leases);
            at += size;
          }
          same("outcomes", outcomes, atOnce.outcomes);
          same("events", events, atOnce.events);
          same("changes of leases", leases, atOnce.leases);
          for (const column of ["latest", "history", "lease"] as const) {
            same(column, parts.rows(column), whole.rows(column));
          }
          same("meta", withoutSize(parts.rows("meta")), withoutSize(whole.rows("meta")));
          same("stored events", parts.events(0), whole.events(0));
        },
      ),
      { numRuns: RUNS, ...LIMITS },
    );
  });
});

function checkEveryRevision(model: NaiveState, real: StateFixture): void {
  for (let at = Math.max(model.compactRevision, 1); at <= model.revision; at += 1) {
    const request = rangeRequest(Uint8Array.of(0), Uint8Array.of(0), { revision: at as Revision });
    new Read({ kind: "range", request }).run(model, real);
  }
  new Replay(model.revision).run(model, real);
  checkAttachments(real);
  if (real.view.openIterators !== 0) throw new Error("An iterator was left open");
}

/** The running size equals the counted size. */
function checkStoredBytes(real: StateFixture): void {
  same("stored bytes", real.machine.condition.storedBytes, real.storedBytes());
}

/** The size includes the keys of event rows, whose number depends on the batches. */
function withoutSize(rows: readonly (readonly [key: string, value: string])[]): unknown {
  return rows.filter(([key]) => key !== Buffer.from("size").toString("hex"));
}

/** The attachment rows match the leases of the keys, and each of these leases exists. */
function checkAttachments(real: StateFixture): void {
  const request = rangeRequest(Uint8Array.of(0), Uint8Array.of(0));
  const all = real.machine.read({ kind: "range", request });
  if (!all.ok || all.kind !== "range") throw new Error("The current state cannot be read");
  const attached = all.response.kvs.filter(({ lease }) => lease !== 0n).length;
  const leases = real.machine.leases();
  const listed = leases.reduce((count, { id }) => count + real.machine.leaseKeys(id).length, 0);
  same("attachments", listed, attached);
  same("rows of leases", real.rows("lease").length, leases.length + attached);
}

/**
 * After compaction every version in `history` was superseded after the compact revision, and no event row is
 * before it.
 */
function checkNothingUnreachableIsLeft(real: StateFixture): void {
  real.compactFully();
  checkStoredBytes(real);
  const { compactRevision } = real.machine.position;
  using versions = new VersionRows(real.view, new Uint8Array(0), undefined);
  let rows = 0;
  for (let row = versions.next(); row !== undefined; row = versions.next()) {
    if (row.superseding <= compactRevision)
      throw new Error(`History superseded at ${row.superseding} is left`);
    rows += isEnded(row) ? 2 : 1;
  }
  same("rows of history", real.rows("history").length, rows);
  const references = referredEventRows(real);
  const eventRows = real.rows("event");
  const held = eventRows.filter(([, value]) => holdsValue(Buffer.from(value, "hex")));
  same("event rows with values", held.map(([key]) => key).sort(), references.sort());
  for (const [at, [key]] of eventRows.entries()) {
    const next = eventRows[at + 1]?.[0];
    if (next === undefined || references.includes(key)) continue;
    // The end of this row. A sub revision in the next key means that it ends within the same main revision.
    const end = parseInt(next.slice(0, 16), 16) + (next.length > 16 ? 1 : 0);
    if (end <= compactRevision) throw new Error(`An event row before ${end} is left`);
  }
}

/** The keys of the event rows that `latest` and `history` refer to, in hex. */
function referredEventRows(real: StateFixture): string[] {
  return (["latest", "history"] as const).flatMap((column) =>
    real.rows(column).flatMap(([key, row]) => {
      const rowKey = referredEventRow(column, Buffer.from(key, "hex"), Buffer.from(row, "hex"));
      return rowKey === undefined ? [] : [bytesToHex(rowKey)];
    }),
  );
}

function position(model: NaiveState, index: number): object {
  const { revision, compactRevision } = model;
  return { index, term: 1, revision, compactRevision, effectHash: 0 };
}

function sorted(records: readonly LeaseRecord[]): LeaseRecord[] {
  return [...records].sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Whether the version has an end row. */
function isEnded({ value, superseding }: VersionRow): boolean {
  return Number.isFinite(superseding) && readUint64(value, 24) === 0;
}

/** A version counts as one row, with its end row or the event row of its value. */
function rowCount(real: StateFixture): number {
  using versions = new VersionRows(real.view, new Uint8Array(0), undefined);
  let count = 0;
  while (versions.next() !== undefined) count += 1;
  return count + real.rows("event").filter(([, value]) => !holdsValue(Buffer.from(value, "hex"))).length;
}

function same(what: string, actual: unknown, expected: unknown): void {
  const [a, b] = [canonical(actual), canonical(expected)];
  if (a !== b) throw new Error(`${what} differ\n  actual   ${a}\n  expected ${b}`);
}

function canonical(value: unknown): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, name) {
    // The second argument of this function would be what `toJSON` of a Buffer returns.
    const part = this[name];
    if (part instanceof Uint8Array) return `x${Buffer.from(part).toString("hex")}`;
    if (typeof part === "bigint") return `${part}n`;
    // Sorts properties, because their order must not matter.
    if (part === null || typeof part !== "object" || Array.isArray(part)) return part;
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}
