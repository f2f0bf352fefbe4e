import { SYSTEM_CALLER, type AuthCommand } from "@quorate/auth";
import type { LeaseId } from "@quorate/lease";
import type { Revision } from "@quorate/mvcc";
import { MemoryKeyValueStore } from "@quorate/storage";
import { deleteRequest, putRequest, rangeRequest } from "../../../mvcc/testing/requests";
import { StateMachine } from "../state-machine";
import { fullRows, incrementRows } from "../../testing/backup-rows";
import { StateFixture } from "../../testing/state-fixture";
import { STATE_COLUMNS, type StateColumn } from "../columns";
import type { Command } from "../types";
import type { RestoreBootstrap } from "./restore-bootstrap";
import { RESTORED_LEASE_TTL_SECONDS } from "./restored-leases";
import type { RestoredRows } from "./restoring-store";
import { RestoreError, StateRestorer } from "./state-restorer";

const put = (key: string, value: string, lease = 0n): Command => ({
  kind: "put",
  request: putRequest(key, value, { lease: lease as LeaseId }),
});
const del = (key: string): Command => ({ kind: "delete-range", request: deleteRequest(key) });
const grant = (id: bigint): Command => ({
  kind: "lease-grant",
  request: { id: id as LeaseId, ttlSeconds: 60 },
});
const revoke = (id: bigint): Command => ({ kind: "lease-revoke", request: { id: id as LeaseId } });
const compact = (revision: number): Command => ({
  kind: "compact",
  request: { revision: revision as Revision, physical: false },
});

/** Runs each command in its own batch. */
function stateWith(...commands: readonly Command[]): StateFixture {
  const state = new StateFixture();
  for (const command of commands) state.apply([state.entry(command)]);
  return state;
}

function restored(
  target: number,
  backups: readonly (readonly RestoredRows[])[],
  bootstrap?: RestoreBootstrap,
): StateMachine {
  const store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
  const restorer = new StateRestorer({ target }, { store });
  for (const [at, rows] of backups.entries()) {
    restorer.begin(at === 0 ? "full" : "incremental");
    for (const section of rows) restorer.rows(section);
    restorer.end();
  }
  Array.from(restorer.finish(bootstrap));
  return new StateMachine({}, { view: store });
}

function keysOf(machine: StateMachine, revision = 0): string[] {
  const request = rangeRequest(Uint8Array.of(0), Uint8Array.of(0), { revision: revision as Revision });
  const outcome = machine.read({ kind: "range", request });
  if (!outcome.ok || outcome.kind !== "range") throw new Error(`revision ${revision} cannot be read`);
  return outcome.response.kvs.map(
    ({ key, value }) => `${Buffer.from(key).toString()}=${Buffer.from(value).toString()}`,
  );
}

describe("StateRestorer", () => {
  it("undoes changes of a full backup, also of a key that was deleted and created again", () => {
    const source = stateWith(put("a", "1"), put("b", "1"), del("a"), put("a", "2"), del("b"), put("a", "3"));
    for (let target = 2; target <= 7; target += 1)
      expect(keysOf(restored(target, [fullRows(source.view)]))).toEqual(keysOf(source.machine, target));
  });

  it("reads about a MiB in each step of its end, so that an agent can store pieces meanwhile", () => {
    const source = stateWith(...Array.from({ length: 1000 }, (_, at) => put(`${at}`, "x".repeat(8000))));
    const store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
    const restorer = new StateRestorer({ target: source.machine.position.revision }, { store });
    restorer.begin("full");
    for (const section of fullRows(source.view)) restorer.rows(section);
    restorer.end();
    const bytesOfSteps = [0];
    const scan = store.scan.bind(store);
    store.scan = (...range) => {
      const rows = scan(...range);
      const next = rows.next.bind(rows);
      rows.next = () => {
        const row = next();
        bytesOfSteps[0]! += row?.value.length ?? 0;
        return row;
      };
      return rows;
    };
    for (const _step of restorer.finish()) bytesOfSteps.unshift(0);
    expect(Math.max(...bytesOfSteps)).toBeLessThan(3_000_000);
  });

  it("creates a lease of which only the id is known, so that its keys still expire", () => {
    const source = stateWith(grant(7n), put("leased", "1", 7n), put("b", "1"), revoke(7n));
    const machine = restored(3, [fullRows(source.view)]);
    expect(keysOf(machine)).toEqual(["b=1", "leased=1"]);
    expect(machine.leases()).toMatchObject([{ id: 7n, ttlSeconds: RESTORED_LEASE_TTL_SECONDS }]);
    expect(machine.leaseKeys(7n as LeaseId).map((key) => Buffer.from(key).toString())).toEqual(["leased"]);
  });

  it("uses leases and compact revision of the last backup, and compacts", () => {
    const source = stateWith(grant(7n), put("a", "1", 7n), put("a", "2"));
    const full = fullRows(source.view);
    const since = source.machine.position.revision;
    for (const command of [grant(8n), put("a", "3", 8n), compact(since), revoke(7n)])
      source.apply([source.entry(command)]);
    const machine = restored(since + 1, [full, incrementRows(source.view, since)]);
    expect(machine.leases().map(({ id }) => id)).toEqual([8n]);
    expect(machine.position.compactRevision).toBe(since);
    expect(machine.physicallyCompacted).toBe(since);
  });

  it("has the users and roles of the last backup but not its key of tokens, also at an earlier revision and in a new cluster", () => {
    const auth = (request: AuthCommand): Command => ({ kind: "auth", request });
    const root = { name: "root", passwordHash: "hash", noPassword: false };
    const source = stateWith(put("a", "1"), auth({ action: "user-add", ...root }));
    const full = fullRows(source.view);
    const since = source.machine.position.revision;
    const grant = auth({ action: "user-grant-role", name: "root", role: "root" });
    for (const command of [grant, auth({ action: "enable", tokenKey: "00" }), put("a", "2"), put("a", "3")])
      source.apply([source.entry({ ...command, caller: SYSTEM_CALLER })]);
    const member = { id: 9n, name: "n9", peerUrls: [], clientUrls: [] };
    const bootstrap = { clusterId: 0xdn, members: [member], seed: 77 } as unknown as RestoreBootstrap;
    for (const to of [undefined, bootstrap]) {
      const machine = restored(since + 1, [full, incrementRows(source.view, since)], to);
      expect(machine.auth).toEqual({ ...source.machine.auth, tokenKey: "" });
      expect(machine.condition.isAuthEnabled).toBe(true);
    }
  });

  it("replaces members, effect hash and alarms for a new cluster", () => {
    const source = stateWith(put("a", "1"), {
      kind: "alarm",
      request: { action: "activate", type: "corrupt", memberId: 5n },
    });
    const member = { id: 9n, name: "n9", peerUrls: [], clientUrls: [] };
    const bootstrap = {
      clusterId: 0xdn,
      members: [member],
      seed: 77,
      bumpRevision: 10,
    } as unknown as RestoreBootstrap;
    const machine = restored(2, [fullRows(source.view)], bootstrap);
    expect(machine.position).toMatchObject({ term: 1, revision: 12, compactRevision: 12, effectHash: 77 });
    expect(machine.membership).toMatchObject({ clusterId: 0xdn, configuration: { incoming: [9n] } });
    expect(machine.condition.alarms).toEqual([]);
    expect(keysOf(machine)).toEqual(["a=1"]);
    expect(() => keysOf(machine, 2)).toThrow("cannot be read");
  });

  it("refuses a revision that leaves no room for later writes", () => {
    const { view } = stateWith(put("a", "1"));
    const bootstrap = { clusterId: 0xdn, members: [], seed: 77 };
    const raised = (bumpRevision: number): number =>
      restored(2, [fullRows(view)], { ...bootstrap, bumpRevision }).position.revision;
    expect(raised(2 ** 52 - 2)).toBe(2 ** 52);
    expect(() => raised(2 ** 52 - 1)).toThrow("Cannot raise revision 2 by 4503599627370495");
    expect(() => raised(Number.MAX_SAFE_INTEGER)).toThrow(RestoreError);
  });

  it.each<[string, number, (state: StateFixture) => RestoredRows[][]]>([
    ["the target is after the last backup", 9, ({ view }) => [fullRows(view)]],
    ["the target is compacted", 2, ({ view }) => [fullRows(view)]],
    ["a column is unknown", 4, () => [[{ column: "new", keys: [], values: [] }]]],
    [
      "an incremental backup lacks changes",
      4,
      ({ view }) => [fullRows(stateWith(put("a", "1")).view), incrementRows(view, 2).slice(0, 2)],
    ],
  ])("refuses backups if %s", (_what, target, backups) => {
    const source = stateWith(put("a", "1"), put("a", "2"), put("a", "3"), compact(3));
    expect(() => restored(target, backups(source))).toThrow(RestoreError);
  });
});
