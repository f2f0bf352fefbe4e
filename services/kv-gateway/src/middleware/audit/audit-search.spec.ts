import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { AuditEntry } from "./audit-entry";
import type { AuditQuery } from "./audit-query";
import { searchAuditLog } from "./audit-search";

describe("a search of the audit log", () => {
  let directory: string;
  let path: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "quorate-audit-"));
    path = join(directory, "audit.log");
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  let n = 0;
  const entry = (fields: Partial<AuditEntry>): string =>
    `${JSON.stringify({ time: `2026-01-0${(n += 1)}`, gateway: "m1", n, operation: "Put", outcome: "ok", ...fields })}\n`;

  function found(query: Partial<AuditQuery>): (number | undefined)[] {
    const { lines } = searchAuditLog(path, { limit: 100, ...query });
    return lines.map((line) => (JSON.parse(line) as AuditEntry).n);
  }

  beforeEach(() => {
    n = 0;
    writeFileSync(
      `${path}.2`,
      entry({ keys: [{ do: "put", key: "a/1", lease: "ff" }], user: "ann" }) +
        entry({ operation: "LeaseGrant", lease: "ff", user: "bob" }),
    );
    writeFileSync(
      `${path}.1`,
      entry({ operation: "DeleteRange", keys: [{ do: "delete", key: "a/", end: "a0", deleted: 1 }] }) +
        entry({
          operation: "Txn",
          keys: [
            { do: "delete", key: "b" },
            { do: "put", key: "a/1" },
          ],
        }),
    );
    writeFileSync(
      path,
      entry({ operation: "Range", keys: [{ do: "read", key: "a/1" }], outcome: "denied" }) + '{"time":"2026',
    );
  });

  it.each<[string, Partial<AuditQuery>, number[]]>([
    ["everything, oldest first", {}, [1, 2, 3, 4, 5]],
    ["a key, also in a range", { key: "a/1" }, [1, 3, 4, 5]],
    ["a prefix", { prefix: "a/" }, [1, 3, 4, 5]],
    ["a user", { user: "ann" }, [1]],
    ["an operation", { operation: "deleterange" }, [3]],
    ["what was done with this very key", { operation: "delete", key: "a/1" }, [3]],
    ["refused requests", { denied: true }, [5]],
    ["later entries", { since: "2026-01-04" }, [4, 5]],
    ["the grant of a lease", { leases: ["ff"] }, [2]],
    ["the newest ones", { limit: 2 }, [4, 5]],
  ])("finds %s", (_, query, expected) => {
    expect(found(query)).toEqual(expected);
  });

  it("says what it has left out", () => {
    expect(searchAuditLog(path, { limit: 2 })).toMatchObject({ isCut: true, unreadableLines: 1 });
    expect(searchAuditLog(path, { limit: 5 })).toMatchObject({ isCut: false });
  });

  it("reads lines that are longer than what it reads at once", () => {
    const name = "x".repeat(3_000_000);
    writeFileSync(path, entry({ details: { name } }) + entry({}));
    const { lines } = searchAuditLog(path, { limit: 2 });
    expect(lines.map(({ length }) => length > name.length)).toEqual([true, false]);
  });
});
