import { SYSTEM_CALLER, type AuthCommand, type Caller } from "@quorate/auth";
import { decodeUtf8, utf8 } from "@quorate/base";
import type { RequestOp } from "@quorate/mvcc";
import { MemoryKeyValueStore } from "@quorate/storage";
import { deleteRequest, lease, putRequest, revision, txnRequest } from "../../../mvcc/testing/requests";
import { fullRows, incrementRows } from "../../testing/backup-rows";
import { listedQuotas, readQuotaPage, removeQuota, setQuota } from "../../testing/quota-commands";
import { StateFixture } from "../../testing/state-fixture";
import { STATE_COLUMNS, type StateColumn } from "../columns";
import { StateRestorer } from "../restoring/state-restorer";
import { StateMachine } from "../state-machine";
import type { Command, StateError } from "../types";
import { QUOTA_LIMIT_MAX, QUOTAS_MAX, type QuotaUse } from "./quota";
import { ROWS_PER_COUNT_COMMAND } from "./quotas";

/** A put of `bytes` with the key. */
const put = (key: string, bytes = key.length): Command & RequestOp => ({
  kind: "put",
  request: putRequest(key, "v".repeat(bytes - key.length)),
});
const remove = (key: string, end?: string): Command & RequestOp => ({
  kind: "delete-range",
  request: deleteRequest(key, end),
});
const txn = (...success: RequestOp[]): Command => ({ kind: "txn", request: txnRequest({ success }) });
const compact = (at: number): Command => ({
  kind: "compact",
  request: { revision: revision(at), physical: false },
});
const grant = (id: bigint): Command => ({ kind: "lease-grant", request: { id: lease(id), ttlSeconds: 9 } });
const auth = (request: AuthCommand): Command => ({ kind: "auth", request, caller: SYSTEM_CALLER });
const addUser = (name: string): Command =>
  auth({ action: "user-add", name, passwordHash: "", noPassword: true });
const caller = (user: string): Caller => ({ user, revision: undefined, since: undefined });
const as = (user: string, command: Command): Command => ({ ...command, caller: caller(user) });
const COUNT: Command = { kind: "quota", request: { action: "count" } };

class Store extends StateFixture {
  constructor(...commands: Command[]) {
    super();
    expect(this.run(...commands).filter((code) => code !== "ok")).toEqual([]);
  }

  errorOf(command: Command): StateError | undefined {
    const outcome = this.apply([this.entry(command)]).outcomes[0]![0]!;
    return outcome.ok ? undefined : outcome.error;
  }

  /**
   * Applies one entry.
   *
   * @returns For each command "ok", the limit that refused it, or the code of its error.
   */
  run(...commands: Command[]): string[] {
    return this.apply([this.entry(...commands)]).outcomes[0]!.map((outcome) =>
      outcome.ok ? "ok" : outcome.error.code === "quota-exceeded" ? outcome.error.name : outcome.error.code,
    );
  }

  get use(): QuotaUse {
    return listedQuotas(this.machine)[0]!.use;
  }
}

/** Authentication is on, and ann may use `/ann/`. */
function withUsers(): Store {
  const permission = { access: "read-write", key: utf8("/ann/"), rangeEnd: utf8("/ann0") } as const;
  return new Store(
    ...["root", "ann", "bob"].map(addUser),
    auth({ action: "role-add", name: "ann" }),
    auth({ action: "role-grant-permission", name: "ann", permission }),
    ...["root", "ann"].map((name) => auth({ action: "user-grant-role", name, role: name })),
    auth({ action: "enable", tokenKey: "00" }),
  );
}

describe("the quota of a prefix", () => {
  it("names the prefix, the limit and the use, and leaves other prefixes alone", () => {
    const store = new Store(
      setQuota("/a/", { bytes: 100 }),
      setQuota("/a/b/", { bytes: 500 }),
      put("/a/1", 60),
    );
    const error = { prefix: utf8("/a/"), user: "", name: "bytes", limit: 100, use: 60, added: 41 };
    expect(store.errorOf(put("/a/b/2", 41))).toEqual({ code: "quota-exceeded", ...error });
    expect(store.run(put("/a/b/2", 40), put("/a", 999), put("/a0", 999))).toEqual(["ok", "ok", "ok"]);
  });

  it("lets a prefix that is above it shrink, and judges a transaction by its sum", () => {
    const store = new Store(
      ...["1", "2", "3"].map((key) => put(`/a/${key}`, 100)),
      setQuota("/a/", { bytes: 10 }),
    );
    expect(store.run(put("/a/1", 101), put("/a/1", 100), put("/a/1", 99))).toEqual(["bytes", "ok", "ok"]);
    const twice = [remove("/a/2", "/a/3"), remove("/a/2")];
    expect(store.run(txn(put("/b"), ...twice, put("/a/4", 101)))).toEqual(["bytes"]);
    expect(store.run(txn(put("/a/4", 150), put("/a/1", 49), ...twice))).toEqual(["ok"]);
    expect(store.use).toMatchObject({ bytes: 299, keys: 3 });
  });

  it("counts a large prefix in steps, beside writes and across a restart", () => {
    const keys = 2.5 * ROWS_PER_COUNT_COMMAND;
    const store = new Store(...Array.from({ length: keys }, (_none, at) => put(`/a/${10_000 + at}`, 10)));
    store.run(setQuota("/a/", { keys: 2 * keys }));
    expect(store.use).toMatchObject({ keys: ROWS_PER_COUNT_COMMAND, counting: true });
    store.run(put("/a/0", 10), put("/a/9", 10), remove("/a/13990", "/a/14010"), COUNT);
    store.restart();
    expect(store.machine.condition.isCountingQuotas).toBe(true);
    store.run(COUNT);
    expect(store.use).toMatchObject({ keys: keys - 18, bytes: 10 * (keys - 18), counting: false });
    expect(store.machine.condition.isCountingQuotas).toBeUndefined();
  });

  it("is in the effect hash, and not in HashKV", () => {
    const [one, other] = [1, 2].map((keys) => new Store(setQuota("/a/", { keys }), put("/a/1")).machine);
    expect(one!.position.effectHash).not.toBe(other!.position.effectHash);
    const hashes = [one!, new Store(put("/a/1")).machine].map((machine) => {
      const begun = machine.hashKv(revision(0));
      return begun.ok && begun.run.step(Infinity);
    });
    expect(hashes).toEqual([expect.any(Number), hashes[0]]);
  });
});

describe("a full prefix with objects of Kubernetes", () => {
  const update = (key: string, bytes: number, start = "k8s\0"): Command =>
    txn({ kind: "put", request: putRequest(key, start.padEnd(bytes - key.length, "v")) });

  it.each(["k8s\0", "k8s:enc:aescbc:v1:", '{"apiVersion":', '{"kind":'])(
    "takes the updates before a deletion, of a value that begins with %j",
    (start) => {
      const store = new Store(
        update("/a/1", 80_000, start),
        setQuota("/a/", { bytes: 1000, historyBytes: 1e6 }),
      );
      expect(store.run(update("/a/1", 80_128, start), update("/a/1", 84_224, start))).toEqual(["ok", "ok"]);
    },
  );

  it("takes no new object, no large update, and no update of another value", () => {
    const store = new Store(update("/a/1", 80_000), setQuota("/a/", { bytes: 80_000 }));
    const refused = [update("/a/2", 20), update("/a/1", 84_097), update("/a/1", 80_001, "v")];
    expect(store.run(...refused)).toEqual(["bytes", "bytes", "bytes"]);
  });

  it("grows by an eighth through updates and by a quarter through marks of deletion, also across a restart", () => {
    const store = new Store(update("/a/1", 8000), setQuota("/a/", { bytes: 100, historyBytes: 1e6 }));
    expect(store.run(update("/a/1", 9000), update("/a/1", 9129))).toEqual(["ok", "bytes"]);
    store.restart();
    const marks = Array.from({ length: 11 }, (_none, at) => update("/a/1", 9100 + 100 * at));
    expect(store.run(...marks)).toEqual([...Array<string>(10).fill("ok"), "bytes"]);
    expect(store.run(update("/a/1", 9900), update("/a/1", 10_000))).toEqual(["ok", "ok"]);
  });

  it("takes marks of deletion when its history is full, but not without end", () => {
    const store = new Store(
      setQuota("/a/", { historyBytes: 1000 }),
      update("/a/1", 1000),
      update("/a/1", 1000),
    );
    expect(store.run(update("/a/1", 1000), update("/a/1", 1129))).toEqual(["historyBytes", "historyBytes"]);
    const marks = Array.from({ length: 7 }, (_none, at) => update("/a/1", 1001 + at));
    expect(store.run(...marks)).toEqual([...Array<string>(5).fill("ok"), "historyBytes", "historyBytes"]);
  });
});

describe("the history of a prefix", () => {
  const rewrites = (count: number): Command[] => Array.from({ length: count }, () => put("/a/k", 936));

  it("stops a loop at four times the bytes, until a compaction", () => {
    const store = new Store(setQuota("/a/", { bytes: 10_000 }), ...rewrites(41));
    expect(store.errorOf(put("/a/k", 936))).toMatchObject({
      name: "historyBytes",
      limit: 40_000,
      use: 40_000,
    });
    expect(store.run(put("/a/new"), put("/b"), put("/a/k", 935), remove("/a/k"))).toEqual([
      "historyBytes",
      "ok",
      "ok",
      "ok",
    ]);
    store.run(compact(store.machine.condition.reliefRevision!));
    expect(store.use.historyBytes).toBeGreaterThan(15_000);
    expect(store.use.historyBytes).toBeLessThanOrEqual(20_000);
    expect(store.machine.condition.reliefRevision).toBeUndefined();
    expect(store.run(put("/a/k", 936), compact(store.machine.position.revision + 1))).toEqual(["ok", "ok"]);
    expect(store.use.historyBytes).toBe(0);
  });

  it("never stops steady updates that are compacted one round late, as Kubernetes does", () => {
    // Two rounds take 200,000 bytes.
    const store = new Store(setQuota("/a/", { bytes: 1000, historyBytes: 230_000 }), ...rewrites(1));
    for (let round = 0; round < 20; round += 1) {
      const before = store.machine.position.revision;
      expect(new Set(store.run(...rewrites(100), compact(before)))).toEqual(new Set(["ok"]));
    }
  });

  it("stops a loop that takes one byte off each time", () => {
    const store = new Store(setQuota("/a/", { bytes: 10_000 }));
    const codes = store.run(...Array.from({ length: 100 }, (_none, at) => put("/a/k", 10_000 - at)));
    expect(codes.lastIndexOf("ok")).toBe(12);
    expect(store.run(put("/a/k", 4900))).toEqual(["ok"]);
  });
});

describe("the quota of a user", () => {
  const ANN = { user: "ann" };

  it("limits the user's leases, across a restart, until one ends", () => {
    const store = withUsers();
    store.run(as("root", setQuota(ANN, { leases: 2 })), as("ann", grant(1n)), as("ann", grant(2n)));
    const sequence = store.machine.position.index;
    store.restart();
    expect(store.errorOf(as("ann", grant(3n)))).toMatchObject({ ...ANN, name: "leases", limit: 2, use: 2 });
    const revoke: Command = { kind: "lease-revoke", request: { id: lease(1n) } };
    const expire: Command = { kind: "lease-expire", request: { id: lease(2n), sequence, term: 1 } };
    expect(store.run(as("bob", grant(3n)), as("bob", revoke), expire)).toEqual(["ok", "ok", "ok"]);
    store.restart();
    expect(store.run(...[4n, 5n, 6n].map((id) => as("ann", grant(id))))).toEqual(["ok", "ok", "leases"]);
  });

  it("ends with the user, and leaves no row", () => {
    const store = withUsers();
    const rows = store.rows("meta").length;
    store.run(as("root", setQuota(ANN, { leases: 1 })), as("ann", grant(1n)));
    store.run(auth({ action: "user-delete", name: "ann" }), addUser("ann"));
    expect(store.run(as("ann", grant(2n)))).toEqual(["ok"]);
    expect(store.rows("meta")).toHaveLength(rows);
  });

  it("is changed only by root, and shown only to those whom it concerns", () => {
    const store = withUsers();
    const subjects = ["/", "/ann/", "/ann/x", "/bob/", ANN, { user: "bob" }];
    store.run(...subjects.map((subject) => as("root", setQuota(subject, { writeRate: 1 }))));
    expect(
      store.run(as("ann", setQuota(ANN, { leases: 9 })), as("ann", removeQuota("/ann/")), removeQuota("/")),
    ).toEqual(["permission-denied", "permission-denied", "user-name-empty"]);
    const seenBy = (user: string, query = {}): string[] =>
      listedQuotas(store.machine, { limit: 1, ...query }, { caller: caller(user) }).map(
        (quota) => decodeUtf8(quota.prefix) + quota.user,
      );
    expect(seenBy("root")).toEqual(["/", "/ann/", "/ann/x", "/bob/", "ann", "bob"]);
    expect(seenBy("ann")).toEqual(["/ann/", "/ann/x", "ann"]);
    expect(seenBy("root", { prefix: utf8("/a"), user: "bob" })).toEqual(["/ann/", "/ann/x", "bob"]);
  });
});

describe("bad quotas", () => {
  it.each([
    [setQuota("/a", { bytes: 0 }), "bytes must be at least 1"],
    [setQuota("/a", { keys: -1 }), "keys must be at least 1"],
    [setQuota("/a", { writeRate: QUOTA_LIMIT_MAX + 1 }), "write_rate may be at most"],
    [setQuota("/a", {}), "needs one of these limits"],
    [setQuota("/a", { leases: 1 }), "a prefix has no limit of leases"],
    [setQuota({ user: "ann" }, { bytes: 1 }), "a user has no limit of bytes"],
    [setQuota("", { bytes: 1 }), "a prefix that is not empty"],
    [setQuota("a".repeat(1025), { bytes: 1 }), "may have 1024 bytes"],
  ])("are refused with the reason: %#", (command, why) => {
    expect(new Store().errorOf(command)).toEqual({
      code: "quota-invalid",
      why: expect.stringContaining(why) as string,
    });
  });

  it("include an unknown user, a missing quota, and one too many", () => {
    const store = new Store(
      ...Array.from({ length: QUOTAS_MAX }, (_none, at) => setQuota(`/${at}/`, { keys: 1 })),
    );
    const commands = [setQuota({ user: "ann" }, { leases: 1 }), removeQuota("/"), setQuota("/", { keys: 1 })];
    expect(store.run(...commands)).toEqual(["user-not-found", "quota-not-found", "too-many-quotas"]);
    expect(store.run(setQuota("/7/", { keys: 2 }), put("/77/a"), put("/77/b"))).toEqual(["ok", "ok", "keys"]);
    expect(readQuotaPage(store.machine).quotas).toHaveLength(1000);
    expect(listedQuotas(store.machine)).toHaveLength(QUOTAS_MAX);
  });
});

describe("a restore", () => {
  it("has the quotas of the last backup, with the use of the restored keys", () => {
    const source = new Store(setQuota("/a/", { keys: 5 }), setQuota("/gone/", { keys: 5 }), put("/a/1", 10));
    const full = fullRows(source.view);
    source.run(removeQuota("/gone/"), put("/a/1", 20), put("/a/2", 30), remove("/a/1"));
    const store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
    const restorer = new StateRestorer({ target: 3 }, { store });
    for (const rows of [full, incrementRows(source.view, 2)]) {
      restorer.begin(rows === full ? "full" : "incremental");
      for (const section of rows) restorer.rows(section);
      restorer.end();
    }
    Array.from(restorer.finish());
    expect(listedQuotas(new StateMachine({}, { view: store }))).toMatchObject([
      { prefix: utf8("/a/"), use: { bytes: 20, keys: 1, historyBytes: 74, counting: false } },
    ]);
  });
});
