import * as fc from "fast-check";
import { binaryString } from "@quorate/base";
import { readEvents, type Event, type Revision } from "@quorate/mvcc";
import type { MemberId } from "@quorate/raft";
import { MemoryKeyValueStore } from "@quorate/storage";
import { resolveRevisions } from "../../../mvcc/testing/request-arbitraries";
import { rangeRequest } from "../../../mvcc/testing/requests";
import { STATE_COLUMNS, type StateColumn } from "../columns";
import { StateMachine } from "../state-machine";
import { resolveSequences } from "../../testing/lease-arbitraries";
import { logs } from "../../testing/log-arbitraries";
import { NaiveState } from "../../testing/naive-state";
import { StateFixture } from "../../testing/state-fixture";
import type { Command, CommittedEntry } from "../types";
import { StateLoader } from "./state-loader";

/*
 * Random histories. What etcd would keep of them is loaded into an empty store, also after a compaction that ended in the middle. The
 * result must answer like the source, and go on like it.
 */
const RUNS = Number(process.env["PROPERTY_RUNS"] ?? 200);
jest.setTimeout(120_000);

/**
 * Returns the rows that etcd keeps: all changes after the compact revision, and of each key the version that is readable there. Later
 * versions of etcd also keep a delete exactly at that revision.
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
 * Only its own lessor knows the sequence of a lease, and a loaded lease gets a new one. So entries behind the state must not name earlier
 * leases by the sequences of the source, which could match one of the two by chance.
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
  it("answers like its source at every revision, and goes on like it", () => {
    fc.assert(
      fc.property(
        logs,
        fc.nat({ max: 60 }),
        fc.nat({ max: 24 }),
        fc.constantFrom(1, 3, 5, 8),
        (log, done, later, clusterVersion) => {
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
          const loader = new StateLoader({ compactRevision, clusterVersion, inlineBytesMax: 1 }, { store });
          const events = [...readEvents(source.view, 0 as Revision)];
          const kept = keptByEtcd(events, compactRevision, done);
          for (const event of kept) loader.load(event);
          const id = 7n as MemberId;
          loader.finish({
            position,
            membership: {
              founded: true,
              clusterId: 1n,
              clusterVersion,
              members: [{ id, name: "m", peerUrls: [], clientUrls: [] }],
              removed: [],
              configuration: { incoming: [id], outgoing: [], learners: [] },
              changes: [],
            },
            leases: source.machine.leases(),
            alarms: source.machine.condition.alarms,
            auth: source.machine.auth,
          });
          const machine = new StateMachine({ inlineBytesMax: 1 }, { view: store });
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
          // Of a key that one transaction changes twice, etcd keeps only the last change at the compact revision.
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
