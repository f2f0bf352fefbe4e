import type { AuditedKey, AuditEntry } from "@quorate/kv-gateway";
import { findLeaseDeletions, attachedLeases } from "./lease-ends";

const entry = (revision: number, operation: string, fields: Partial<AuditEntry> = {}): AuditEntry => ({
  time: `2026-01-01T00:00:0${revision}Z`,
  gateway: "m1",
  n: revision,
  operation,
  revision,
  outcome: "ok",
  ...fields,
});
const put = (revision: number, key: string, lease?: string): AuditEntry =>
  entry(revision, "Put", { keys: [{ do: "put", key, ...(lease !== undefined && { lease }) }] });
const change = (revision: number, key: AuditedKey): AuditEntry => entry(revision, "Txn", { keys: [key] });
const expired = (revision: number, lease: string, fields: Partial<AuditEntry> = {}): AuditEntry =>
  entry(revision, "LeaseExpired", { lease, ...fields });

/** Returns which keys each end has deleted. */
function deleted(entries: readonly AuditEntry[], ends: readonly AuditEntry[]): string[] {
  return findLeaseDeletions(entries, ends).map(
    ({ operation, revision, keys }) => `${operation} ${revision}: ${keys!.map(({ key }) => key).join()}`,
  );
}

describe("the ends of leases", () => {
  it("delete the keys that are attached to the lease", () => {
    const entries = [put(1, "a", "ff"), put(2, "b", "ff"), put(3, "c", "1")];
    expect(attachedLeases(entries)).toEqual(["ff", "1"]);
    expect(deleted(entries, [entry(4, "LeaseRevoke", { lease: "1" }), expired(5, "ff")])).toEqual([
      "LeaseRevoke 4: c",
      "LeaseExpired 5: a,b",
    ]);
  });

  it.each<[string, AuditEntry, boolean]>([
    ["was put without a lease", put(2, "a"), false],
    ["was put with another lease", put(2, "a", "1"), false],
    ["was put again, and has kept its lease", change(2, { do: "put", key: "a", keepsLease: true }), true],
    ["was deleted", change(2, { do: "delete", key: "a", deleted: 1 }), false],
    ["was deleted in a range", change(2, { do: "delete", key: "a", end: "b", deleted: 5 }), false],
    [
      "was not in a range that was deleted",
      change(2, { do: "delete", key: "b", end: "c", deleted: 5 }),
      true,
    ],
    ["was only read", change(2, { do: "read", key: "a" }), true],
    [
      "was to be deleted, but not allowed",
      { ...change(2, { do: "delete", key: "a" }), outcome: "denied" },
      true,
    ],
  ])("count for a key that %s", (_, between, isDeleted) => {
    expect(deleted([put(1, "a", "ff"), between], [expired(3, "ff")])).toEqual(
      isDeleted ? ["LeaseExpired 3: a"] : [],
    );
  });

  it("leave out exactly the keys of a deleted range", () => {
    const puts = ["d", "b", "é", "a", "c", "bb"].map((key) => put(1, key, "ff"));
    const range = (key: string, end: string): AuditEntry => change(2, { do: "delete", key, end, deleted: 1 });
    expect(deleted([...puts, range("b", "d"), range("e", "ü")], [expired(3, "ff")])).toEqual([
      "LeaseExpired 3: d,a",
    ]);
  });

  it("are in the order of revisions, whatever the clocks of the gateways say", () => {
    const early = { time: "2025-01-01T00:00:00Z" };
    expect(
      deleted([put(1, "a", "ff"), put(3, "a", "1")], [expired(2, "ff", early), expired(4, "1")]),
    ).toEqual(["LeaseExpired 2: a", "LeaseExpired 4: a"]);
  });

  it("are shown once, although each gateway has recorded them", () => {
    const second = expired(2, "ff", { gateway: "m2", time: "2026-01-01T00:00:01Z" });
    expect(findLeaseDeletions([put(1, "a", "ff")], [expired(2, "ff"), second])).toMatchObject([
      { gateway: "m2" },
    ]);
  });
});
