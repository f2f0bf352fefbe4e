import * as fc from "fast-check";
import { readEvents, type Event, type Revision } from "@quorate/mvcc";
import { MemoryKeyValueStore } from "@quorate/storage";
import { resolveRevisions } from "../../../mvcc/testing/request-arbitraries";
import { rangeRequest } from "../../../mvcc/testing/requests";
import { StateMachine } from "../state-machine";
import { fullRows, incrementRows } from "../../testing/backup-rows";
import { resolveSequences } from "../../testing/lease-arbitraries";
import { logs } from "../../testing/log-arbitraries";
import { NaiveState } from "../../testing/naive-state";
import { StateFixture } from "../../testing/state-fixture";
import { STATE_COLUMNS, type StateColumn } from "../columns";
import type { CommittedEntry } from "../types";
import { StateRestorer } from "./state-restorer";
import { layoutOfFormat } from "../../../mvcc/testing/old-layouts";

/*
 * Random histories of members with different batches and compactions. A full backup of one member and incremental ones of others
 * are restored to every
 * revision that they reach. The result must answer like the member that made the last backup.
 */
const RUNS = Number(process.env["PROPERTY_RUNS"] ?? 500);
jest.setTimeout(120_000);

const habits = fc.record({
  batch: fc.integer({ min: 1, max: 6 }),
  compaction: fc.constantFrom(0, 1, 3, 1000),
  eventRowBytesMax: fc.constantFrom(1, 60, 1 << 20),
});
type Habits = typeof habits extends fc.Arbitrary<infer T> ? T : never;
/** How many entries each backup adds, and which member makes it. */
const backups = fc.array(fc.tuple(fc.integer({ min: 0, max: 12 }), habits), { minLength: 1, maxLength: 4 });

/** Values up to this length stay in `latest`. */
const INLINE_BYTES = 1;
/** A state format, and the entry from which on members write it: for all, some or none of the values. */
const upgrades = fc.tuple(fc.constantFrom(2, 3, 4, 4), fc.constantFrom(0, 3, 8, Number.POSITIVE_INFINITY));
type Upgrade = readonly [format: number, from: number];

function member(
  entries: readonly CommittedEntry[],
  { batch, compaction, eventRowBytesMax }: Habits,
  [format, from]: Upgrade,
) {
  const state = new StateFixture({ eventRowBytesMax });
  for (let at = 0; at < entries.length; at += batch) {
    if (at >= from) state.upgrade(format, INLINE_BYTES);
    state.apply(entries.slice(at, at + batch));
    if (compaction > 0) state.compactStep(compaction);
  }
  return state;
}

/**
 * The members whose backups form a chain, the full one first. A member that can't continue the chain begins a
 * new one.
 */
function chainOf(
  entries: readonly CommittedEntry[],
  plan: readonly (readonly [number, Habits])[],
  upgrade: Upgrade,
): StateFixture[] {
  let chain: StateFixture[] = [];
  let upTo = 0;
  for (const [more, way] of plan) {
    upTo += more;
    const state = member(entries.slice(0, upTo), way, upgrade);
    const before = chain.at(-1)?.machine.position.revision;
    if (before !== undefined && state.machine.position.compactRevision <= before) chain.push(state);
    else chain = [state];
  }
  return chain;
}

/**
 * "all": each backup has all leases. "changed": as in a continuous backup. "overlapping": it also begins at
 * the backup before the last.
 */
const styles = fc.constantFrom("all", "changed", "overlapping");

function restore(
  chain: readonly StateFixture[],
  target: number,
  style: string,
): MemoryKeyValueStore<StateColumn> {
  const store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
  const restorer = new StateRestorer({ target, layout: layoutOfFormat(4, INLINE_BYTES) }, { store });
  for (const [at, { view, machine }] of chain.entries()) {
    restorer.begin(at === 0 ? "full" : "incremental");
    const before = chain[Math.max(0, at - (style === "overlapping" ? 2 : 1))]!.machine.position;
    const leases = style === "all" ? undefined : machine.leasesChangedAfter(before.index);
    for (const rows of at === 0 ? fullRows(view) : incrementRows(view, before.revision, leases))
      restorer.rows(rows);
    restorer.end();
  }
  Array.from(restorer.finish());
  return store;
}

describe("a restored state", () => {
  it("answers like its source at every revision, with the same HashKV and leases", async () => {
    await fc.assert(
      fc.property(logs, backups, fc.nat({ max: 30 }), upgrades, styles, (log, plan, back, upgrade, style) => {
        const lists = resolveSequences(resolveRevisions(log, 8), new NaiveState());
        const entries = lists.map((list, at): CommittedEntry => ({ index: at + 1, term: 1, commands: list }));
        const chain = chainOf(entries, plan, upgrade);
        const source = chain.at(-1)!;
        const { revision, compactRevision } = source.machine.position;
        const first = Math.max(chain.at(-2)?.machine.position.revision ?? 1, compactRevision, 1);
        const target = Math.max(first, revision - back);
        const store = restore(chain, target, style);
        const machine = new StateMachine({ layout: layoutOfFormat(4, INLINE_BYTES) }, { view: store });

        expect(machine.position).toMatchObject({ revision: target, compactRevision });
        for (let at = Math.max(compactRevision, 1); at <= target; at += 1) {
          expect(contentsAt(machine, at)).toEqual(contentsAt(source.machine, at));
          expect(hashAt(machine, at)).toBe(hashAt(source.machine, at));
        }
        const from = Math.max(compactRevision, 0) as Revision;
        const expected = source.events(from).filter(({ main }) => main <= target);
        expect([...readEvents(store, from)].map(plain)).toEqual(expected.map(plain));
        expect(machine.condition.storedBytes).toBe(storedBytes(store));
        expectSoundLeases(machine);
        if (target < revision) return;
        expect(machine.leases()).toEqual(source.machine.leases());
        // A replayed value has the newest layout, whatever its source had.
        if (chain.length > 1 && (upgrade[0] < 4 || upgrade[1] > 0)) return;
        source.compactFully();
        for (const column of ["latest", "history", "lease"] as const)
          expect(rowsOf(store, column)).toEqual(source.rows(column));
      }),
      { numRuns: RUNS, plugins: [fc.interruptAfterTimeLimit(90_000, { failOnInterrupt: true })] },
    );
  });
});

function contentsAt(machine: StateMachine, at: number): unknown {
  const request = rangeRequest(Uint8Array.of(0), Uint8Array.of(0), { revision: at as Revision });
  const outcome = machine.read({ kind: "range", request });
  if (!outcome.ok || outcome.kind !== "range") throw new Error(`revision ${at} cannot be read`);
  return outcome.response.kvs.map((kv) => ({ ...kv, key: hex(kv.key), value: hex(kv.value) }));
}

function hashAt(machine: StateMachine, at: number): number {
  const start = machine.hashKv(at as Revision);
  if (!start.ok) throw new Error(`revision ${at} cannot be hashed`);
  using run = start.run;
  for (;;) {
    const hash = run.step(1000);
    if (hash !== undefined) return hash;
  }
}

/** Each key is attached to its lease, and each of these leases exists. */
function expectSoundLeases(machine: StateMachine): void {
  const request = rangeRequest(Uint8Array.of(0), Uint8Array.of(0));
  const outcome = machine.read({ kind: "range", request });
  if (!outcome.ok || outcome.kind !== "range") throw new Error("the newest revision cannot be read");
  const named = outcome.response.kvs.filter(({ lease }) => lease !== 0n);
  const attached = machine
    .leases()
    .flatMap(({ id }) => machine.leaseKeys(id).map((key) => `${id} ${hex(key)}`));
  expect(attached.toSorted()).toEqual(named.map(({ lease, key }) => `${lease} ${hex(key)}`).toSorted());
}

function plain({ historyBytes: _ofStore, ...event }: Event): unknown {
  return { ...event, kv: { ...event.kv, key: hex(event.kv.key), value: hex(event.kv.value) } };
}

function rowsOf(store: MemoryKeyValueStore<StateColumn>, column: StateColumn): [string, string][] {
  const found: [string, string][] = [];
  using rows = store.scan(column, new Uint8Array(0), undefined);
  for (let row = rows.next(); row !== undefined; row = rows.next())
    found.push([hex(row.key), hex(row.value)]);
  return found;
}

function storedBytes(store: MemoryKeyValueStore<StateColumn>): number {
  return STATE_COLUMNS.filter((column) => column !== "meta")
    .flatMap((column) => rowsOf(store, column))
    .reduce((sum, [key, value]) => sum + (key.length + value.length) / 2, 0);
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}
