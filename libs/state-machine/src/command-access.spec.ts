import { utf8 } from "@quorate/base";
import {
  compareRequest,
  deleteRequest,
  lease,
  putRequest,
  rangeRequest,
  revision,
  txnRequest,
} from "../../mvcc/testing/requests";
import type { AuthCommand, Caller } from "@quorate/auth";
import type { CompareTarget, PutRequest, RequestOp, TxnRequest } from "@quorate/mvcc";
import { StateFixture } from "../testing/state-fixture";
import type { Command, CommandOutcome, ReadCommand } from "./types";

const caller = (user: string): Caller => ({ user, revision: undefined, since: undefined });
const auth = (request: AuthCommand): Command => ({ kind: "auth", request, caller: caller("root") });
const put = (key: string, rest?: Partial<PutRequest>): Command & RequestOp => ({
  kind: "put",
  request: putRequest(key, "v", rest),
});
const range = (key: string, end?: string): ReadCommand & RequestOp => ({
  kind: "range",
  request: rangeRequest(key, end),
});
const remove = (key: string, end?: string, prevKv?: boolean): Command & RequestOp => ({
  kind: "delete-range",
  request: deleteRequest(key, end, prevKv),
});
const txn = (fields: Partial<TxnRequest>): Command & ReadCommand & RequestOp => ({
  kind: "txn",
  request: txnRequest(fields),
});
const nested = (...operations: readonly RequestOp[]): Command =>
  txn({ success: [txn({ failure: operations })] });
const version: CompareTarget = { kind: "version", operand: 9 };

/**
 * Users who may read `r…`, write `w…`, or both `b…`. Lease 1 has keys of them all, lease 2 only `w1`, lease 3
 * none.
 */
function store(): StateFixture {
  const state = new StateFixture();
  const commands: readonly AuthCommand[] = [
    ...(["r", "w", "b"] as const).flatMap((name): AuthCommand[] => [
      { action: "role-add", name },
      { action: "user-add", name, passwordHash: "", noPassword: false },
      { action: "user-grant-role", name, role: name },
      {
        action: "role-grant-permission",
        name,
        permission: {
          access: ({ r: "read", w: "write", b: "read-write" } as const)[name],
          key: utf8("k"),
          rangeEnd: utf8("l"),
        },
      },
    ]),
    { action: "user-add", name: "root", passwordHash: "", noPassword: false },
    { action: "user-grant-role", name: "root", role: "root" },
    { action: "enable", tokenKey: "00" },
  ];
  const leases = [1n, 2n, 3n].map((id): Command => ({
    kind: "lease-grant",
    request: { id: lease(id), ttlSeconds: 60 },
  }));
  const { outcomes } = state.apply([
    state.entry(
      ...leases,
      put("other", { lease: lease(1n) }),
      put("k1", { lease: lease(2n) }),
      ...commands.map((request): Command => ({ kind: "auth", request })),
    ),
  ]);
  expect(outcomes[0]!.filter(({ ok }) => !ok)).toEqual([]);
  return state;
}

function outcomeOf(state: StateFixture, command: Command): CommandOutcome {
  return state.apply([state.entry(command)]).outcomes[0]![0]!;
}

describe("while authentication is on, a command", () => {
  // The users who may run it, besides root.
  it.each<[string, Command, string]>([
    ["a put", put("k1"), "w b"],
    ["a put elsewhere", put("other"), ""],
    ["a put that returns the old value", put("k1", { prevKv: true }), "b"],
    ["a put with a lease whose keys the user may write", put("k1", { lease: lease(2n) }), "w b"],
    ["a put with a lease of others", put("k1", { lease: lease(1n) }), ""],
    ["a delete", remove("k1"), "w b"],
    ["a delete that returns old values", remove("k1", undefined, true), "b"],
    ["a delete of everything from a key on", remove("k1", "\0"), ""],
    ["an empty transaction that writes nothing", txn({}), "r w b"],
    ["a compare", txn({ compare: [compareRequest("k1", version)] }), "r b"],
    [
      "a compare of a range that is too long",
      txn({ compare: [{ ...compareRequest("k1", version), rangeEnd: utf8("z") }] }),
      "",
    ],
    ["a put in a branch that doesn't run", txn({ failure: [put("other")] }), ""],
    ["a nested put", nested(put("k1")), "w b"],
    ["a nested put elsewhere", nested(put("other")), ""],
    ["a nested put that returns the old value", nested(put("k1", { prevKv: true })), "b"],
    ["a nested put with a lease of others", nested(put("k1", { lease: lease(1n) })), ""],
    ["a nested range", nested(range("k1"), put("k2")), "b"],
    ["a nested delete that returns old values", nested(remove("k1", undefined, true)), "b"],
    ["a nested compare", txn({ success: [txn({ compare: [compareRequest("other", version)] })] }), ""],
    ["a new lease", { kind: "lease-grant", request: { id: lease(9n), ttlSeconds: 9 } }, "r w b"],
    [
      "the end of a lease whose keys the user may write",
      { kind: "lease-revoke", request: { id: lease(2n) } },
      "w b",
    ],
    ["the end of a lease of others", { kind: "lease-revoke", request: { id: lease(1n) } }, ""],
    ["the end of a lease without keys", { kind: "lease-revoke", request: { id: lease(3n) } }, "r w b"],
    ["a compaction", { kind: "compact", request: { revision: revision(1), physical: false } }, ""],
    ["an alarm", { kind: "alarm", request: { action: "activate", type: "no-space", memberId: 1n } }, ""],
    ["a change of users", { kind: "auth", request: { action: "disable" } }, ""],
  ])("such as %s is for %s", (_what, command, users) => {
    for (const user of ["", "r", "w", "b", "gone", "root"]) {
      const state = store();
      const before = state.machine.position.revision;
      const outcome = outcomeOf(state, { ...command, caller: caller(user) });
      const isAllowed = user === "root" || (user !== "" && users.split(" ").includes(user));
      expect([user, outcome.ok]).toEqual([user, isAllowed]);
      if (isAllowed) continue;
      expect(!outcome.ok && outcome.error.code).toMatch(
        /^(permission-denied|user-name-empty|user-not-found)$/,
      );
      expect(state.machine.position.revision).toBe(before);
    }
  });

  it("is refused without a caller, but for those that members write themselves", () => {
    const state = store();
    expect(outcomeOf(state, put("k1"))).toEqual({ ok: false, error: { code: "user-name-empty" } });
    expect(
      outcomeOf(state, { kind: "lease-expire", request: { id: lease(2n), sequence: 1, term: 1 } }),
    ).toMatchObject({
      ok: true,
      response: { response: { expired: true } },
    });
    expect(
      outcomeOf(state, { kind: "compact", request: { revision: revision(1), physical: false } }).ok,
    ).toBe(true);
  });
});

describe("while authentication is on, a read", () => {
  it.each<[ReadCommand, string]>([
    [range("k1"), "r b"],
    [range("k", "l"), "r b"],
    [range("k", "\0"), ""],
    [{ kind: "slice", request: rangeRequest("other") }, ""],
    [{ kind: "page", request: rangeRequest("k1") }, "r b"],
    [txn({ success: [range("other")] }), ""],
    [{ kind: "lease-access", id: lease(2n), access: "write" }, "w b"],
    [{ kind: "lease-access", id: lease(2n), access: "read" }, "r b"],
    [{ kind: "lease-access", id: lease(1n), access: "read" }, ""],
    [{ kind: "leases" }, ""],
    [{ kind: "alarms", type: undefined }, "r w b"],
  ])("%j is for %s", (command, users) => {
    const { machine } = store();
    for (const user of ["", "r", "w", "b", "gone", "root"]) {
      const isAllowed = user === "root" || (user !== "" && users.split(" ").includes(user));
      expect([user, machine.read({ ...command, caller: caller(user) }).ok]).toEqual([user, isAllowed]);
    }
  });
});

describe("users and roles", () => {
  it("are the same after a restart, and part of the effect hash", () => {
    const state = store();
    const before = state.machine.read({ kind: "auth" });
    state.restart();
    expect(state.machine.read({ kind: "auth" })).toEqual(before);
    const others = [store(), store()] as const;
    others[0].apply([others[0].entry(auth({ action: "role-add", name: "one" }))]);
    others[1].apply([others[1].entry(auth({ action: "role-add", name: "two" }))]);
    expect(others[0].machine.position.effectHash).not.toBe(others[1].machine.position.effectHash);
  });
});
