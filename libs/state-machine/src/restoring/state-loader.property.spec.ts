import * as fc from "fast-check";
import { binaryString, EMPTY_BYTES, utf8 } from "@quorate/base";
import { readEvents, type Event, type Revision } from "@quorate/mvcc";
import type { MemberId } from "@quorate/raft";
import { MemoryKeyValueStore } from "@quorate/storage";
import { resolveRevisions } from "../../../mvcc/testing/request-arbitraries";
import { putRequest, rangeRequest } from "../../../mvcc/testing/requests";
import { STATE_COLUMNS, type StateColumn } from "../columns";
import { StateMachine } from "../state-machine";
import { resolveSequences } from "../../testing/lease-arbitraries";
import { logs } from "../../testing/log-arbitraries";
import { NaiveState } from "../../testing/naive-state";
import { StateFixture } from "../../testing/state-fixture";
import type { Command, CommittedEntry } from "../types";
import { countStoredBytesInSteps } from "../stored-bytes";
import { StateLoader, type LoadedPosition } from "./state-loader";
import { layoutOfFormat } from "../../../mvcc/testing/old-layouts";

/*
 * Random histories. What etcd would keep of them is loaded into an empty store, also after a compaction that ended in the middle. The
 * result must answer like the source, and go on like it.
 */
const RUNS = Number(process.env["PROPERTY_RUNS"] ?? 200);
jest.setTimeout(120_000);

/**
 * Returns the rows that etcd keeps: all changes after the compact revision, and of each key the version that
 * is readable there. Later versions of etcd also keep a delete exactly at that revision.
 *
 * @param done etcd deletes by revision. This is the last one that it has looked at.
 */
function keptByEtcd(events: readonly Event[], compactRevision: number, done: number): Event[] {
  const newest = new Map<string, Event>();
  for (const event of events)
    if (event.main <= compactRevision) newest.set(binaryString(event.kv.key), event);
  return events.filter(
    (event) =>
      event.main > Math.min(done, compactRevision) ||
      (newest.get(binaryString(event.kv.key)) === event &&
        (event.kind === "put" || event.main === compactRevision)),
  );
}

/**
 * Only its own lessor knows the sequence of a lease, and a loaded lease gets a new one. So entries behind the
 * state must not name earlier leases by the sequences of the source, which could match one of the two by
 * chance.
 */
function withoutSequencesUpTo(index: number, command: Command): Command {
  const unknown = <T extends { readonly sequence: number }>(of: T): T =>
    of.sequence <= index ? { ...of, sequence: 0 } : of;
  if (command.kind === "lease-expire") return { ...command, request: unknown(command.request) };
  if (command.kind !== "lease-checkpoint") return command;
  const { request } = command;
  return { ...command, request: { ...request, checkpoints: request.checkpoints.map(unknown) } };
}

describe("a state that is loaded from an etcd store", () => {
  it("answers like its source at every revision, and goes on like it", async () => {
    await fc.assert(
      fc.property(
        logs,
        fc.nat({ max: 60 }),
        fc.nat({ max: 24 }),
        fc.constantFrom(1, 3, 4),
        (log, done, later, format) => {
          const lists = resolveSequences(resolveRevisions(log, 8), new NaiveState());
          const entries = lists.map((list, at): CommittedEntry => ({
            index: at + 1,
            term: 1,
            commands: list,
          }));
          const behind = entries.splice(entries.length - Math.min(later, entries.length));
          const rest = behind.map((entry) => ({
            ...entry,
            commands: entry.commands.map((command) => withoutSequencesUpTo(entries.length, command)),
          }));
          const source = new StateFixture();
          source.apply(entries);
          const { position } = source.machine;
          const { compactRevision } = position;

          const store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
          const loader = new StateLoader({ layout: layoutOfFormat(format, 1) }, { store });
          const events = [...readEvents(source.view, 0 as Revision)];
          const kept = keptByEtcd(events, compactRevision, done);
          loader.load(kept, { compactRevision, hasGaps: false, progress: "" });
          loader.finish(restOf(source.machine)).seal(0);
          const machine = new StateMachine({ layout: layoutOfFormat(4, 1) }, { view: store });
          const write = (fill: (batch: ReturnType<typeof store.batch>) => unknown): void => {
            const batch = store.batch();
            fill(batch);
            batch.write({ sync: false });
          };
          let isMore = true;
          while (isMore) write((batch) => (isMore = machine.compactStep(batch, 3)));
          expectAlike(machine, source.machine);

          source.apply(rest);
          write((batch) => machine.apply(rest, batch));
          expectAlike(machine, source.machine);
          const from = Math.max(source.machine.position.compactRevision, 0) as Revision;
          // Of a key that one transaction changes twice, etcd keeps only the last change at the compact
          // revision.
          const lost = new Set(events.filter((event) => !kept.includes(event)).map(positionText));
          const eventText = ({ kind, main, sub, kv }: Event): string =>
            [kind, main, sub, binaryString(kv.key), kv.version, kv.createRevision, kv.lease].join();
          expect([...readEvents(store, from)].map(eventText)).toEqual(
            [...readEvents(source.view, from)]
              .filter((event) => !lost.has(positionText(event)))
              .map(eventText),
          );
        },
      ),
      { numRuns: RUNS },
    );
  });
});

describe("a state that is loaded in rounds, while etcd writes and compacts", () => {
  it("answers like its source, has the hash of one that is loaded at once, and keeps nothing that is compacted", async () => {
    await fc.assert(
      fc.property(
        logs,
        fc.array(
          fc.record({ entries: fc.nat({ max: 12 }), done: fc.nat({ max: 60 }), isWhole: fc.boolean() }),
        ),
        fc.nat({ max: 12 }),
        (log, rounds, later) => {
          const entries = resolveSequences(resolveRevisions(log, 8), new NaiveState()).map(
            (commands, at): CommittedEntry => ({
              index: at + 1,
              term: 1,
              commands: commands.map((command) => withoutSequencesUpTo(Infinity, command)),
            }),
          );
          const rest = entries.splice(entries.length - Math.min(later, entries.length));
          const source = new StateFixture();
          const store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
          for (const round of [...rounds, { entries: Infinity, done: Infinity, isWhole: true }]) {
            source.apply(entries.splice(0, round.entries));
            // Each round has a loader of its own, as after a restart.
            loadRound(new StateLoader(OPTIONS, { store }), source, round);
          }
          const state = new StateLoader(OPTIONS, { store }).finish(restOf(source.machine));
          state.apply(rest);

          source.apply(rest);
          const other = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
          const atOnce = new StateLoader<number>(OPTIONS, { store: other });
          loadRound(atOnce, source, { done: Infinity, isWhole: true });
          const sealed = atOnce.finish(restOf(source.machine));
          expect(state.hash()).toBe(sealed.hash());
          state.adopt(sealed.seal(7));

          const machine = new StateMachine(OPTIONS, { view: store });
          expectAlike(machine, source.machine);
          expect(machine.position.effectHash).toBe(7);
          for (let isMore = true; isMore;) {
            const batch = store.batch();
            isMore = machine.compactStep(batch, 3);
            batch.write({ sync: false });
          }
          expectAlike(machine, source.machine);
          expect(machine.condition.storedBytes).toBe(countStoredBytesInSteps(store, Infinity).next().value);
          for (const column of ["meta", "history"] as const) {
            const isOwn = (key: string): boolean => column === "meta" && key === "compaction";
            const [found, expected] = [store, other].map((each) =>
              keysOf(each, column).filter((key) => !isOwn(key)),
            );
            expect(found).toEqual(expected);
          }
        },
      ),
      { numRuns: RUNS },
    );
  });

  it("has another hash if a value differs, also one that is superseded", () => {
    const hashWith = (value: string): number => {
      const source = new StateFixture();
      const commands = [value, "last"].map((text): Command => ({
        kind: "put",
        request: putRequest(utf8("key"), utf8(text)),
      }));
      source.apply([{ index: 1, term: 1, commands }]);
      const loader = new StateLoader<number>(OPTIONS, { store: new MemoryKeyValueStore(STATE_COLUMNS) });
      loadRound(loader, source, { done: 0, isWhole: true });
      return loader.finish(restOf(source.machine)).hash();
    };
    expect(hashWith("one")).not.toBe(hashWith("two"));
  });
});

const OPTIONS = { layout: layoutOfFormat(3, 1) };

/**
 * Loads what etcd still has behind the loader's revision. A whole round also forgets the keys whose rows etcd
 * has lost, and compacts.
 */
function loadRound(
  loader: StateLoader<number>,
  source: StateFixture,
  { done, isWhole }: { readonly done: number; readonly isWhole: boolean },
): void {
  const { revision, compactRevision } = source.machine.position;
  const kept = keptByEtcd([...readEvents(source.view, 0 as Revision)], compactRevision, done);
  const changes = kept.filter(({ main }) => main > (loader.progress ?? 0));
  loader.load(changes, { compactRevision, hasGaps: true, progress: revision });
  if (!isWhole) return;
  const rows = new Set(kept.map(({ main, kv }) => `${main} ${binaryString(kv.key)}`));
  const versions = [...loader.versionsIn(EMPTY_BYTES, undefined)];
  loader.removeKeys(
    versions.filter((kv) => !rows.has(`${kv.modRevision} ${binaryString(kv.key)}`)).map(({ key }) => key),
  );
  for (let isMore = true; isMore;) isMore = loader.compactStep(compactRevision, 3);
}

function keysOf(store: MemoryKeyValueStore<StateColumn>, column: StateColumn): string[] {
  const keys: string[] = [];
  using rows = store.scan(column, EMPTY_BYTES, undefined);
  for (let row = rows.next(); row !== undefined; row = rows.next()) keys.push(binaryString(row.key));
  return keys;
}

function restOf(machine: StateMachine): LoadedPosition {
  const id = 7n as MemberId;
  return {
    position: machine.position,
    membership: {
      isBootstrapped: true,
      clusterId: 1n,
      clusterVersion: 5,
      members: [{ id, name: "m", peerUrls: [], clientUrls: [] }],
      removed: [],
      configuration: { incoming: [id], outgoing: [], learners: [] },
      changes: [],
    },
    leases: machine.leases(),
    alarms: machine.condition.alarms,
    auth: machine.auth,
  };
}

function positionText({ main, sub }: Event): string {
  return `${main}.${sub}`;
}

function expectAlike(found: StateMachine, source: StateMachine): void {
  const { revision, compactRevision } = source.position;
  expect(found.position).toMatchObject({ revision, compactRevision });
  for (let at = Math.max(compactRevision, 1); at <= revision; at += 1) {
    expect(contentsAt(found, at)).toEqual(contentsAt(source, at));
    expect(hashAt(found, at)).toBe(hashAt(source, at));
  }
  const leasesOf = (machine: StateMachine): string[] =>
    machine
      .leases()
      .map(({ id, ttlSeconds }) => `${id} ${ttlSeconds} ${machine.leaseKeys(id).map(binaryString).join()}`)
      .sort();
  expect(leasesOf(found)).toEqual(leasesOf(source));
}

function contentsAt(machine: StateMachine, at: number): unknown {
  const request = rangeRequest(Uint8Array.of(0), Uint8Array.of(0), { revision: at as Revision });
  const outcome = machine.read({ kind: "range", request });
  if (!outcome.ok || outcome.kind !== "range") throw new Error(`revision ${at} cannot be read`);
  return outcome.response.kvs.map((kv) => ({
    ...kv,
    key: binaryString(kv.key),
    value: binaryString(kv.value),
  }));
}

function hashAt(machine: StateMachine, revision: number): number | undefined {
  const start = machine.hashKv(revision as Revision);
  if (!start.ok) return undefined;
  using run = start.run;
  for (;;) {
    const hash = run.step(1000);
    if (hash !== undefined) return hash;
  }
}
