import type { AuditEntry } from "@quorate/kv-gateway";
import { entryLine } from "./audit-output";

const entry: AuditEntry = { time: "T", gateway: "m1", n: 1, operation: "Put", outcome: "ok" };
const grant: AuditEntry = {
  ...entry,
  operation: "LeaseGrant",
  lease: "ff",
  user: "ann",
  address: "10.0.0.7:1",
};

describe("the line of an entry", () => {
  it.each<[string, Partial<AuditEntry>]>([
    [
      "T  m1  ann at 10.0.0.7:1  Put  put a with lease ff  revision 7  trace 0af7",
      {
        user: "ann",
        address: "10.0.0.7:1",
        keys: [{ do: "put", key: "a", lease: "ff" }],
        revision: 7,
        trace: "0af7",
      },
    ],
    [
      "T  m1  Txn (Unlock)  compared a, deleted b up to c (3 keys), deleted d (there was none)",
      {
        operation: "Txn",
        within: "Unlock",
        keys: [
          { do: "compare", key: "a" },
          { do: "delete", key: "b", end: "c", deleted: 3 },
          { do: "delete", key: "d", deleted: 0 },
        ],
      },
    ],
    ["T  m1  Put  DENIED: permission-denied", { outcome: "denied", error: "permission-denied" }],
    ["T  m1  UserAdd  name bob", { operation: "UserAdd", details: { name: "bob" } }],
    [
      "T  m1  nobody renewed the lease of ann at 10.0.0.7:1  LeaseExpired  lease ff  deleted a",
      { operation: "LeaseExpired", lease: "ff", keys: [{ do: "delete", key: "a" }] },
    ],
    [
      "T  m1  Txn  read 1, read 2, read 3, read 4, read 5, and 2 more",
      { operation: "Txn", keys: ["1", "2", "3", "4", "5", "6", "7"].map((key) => ({ do: "read", key })) },
    ],
  ])("is: %s", (line, fields) => {
    expect(entryLine({ ...entry, ...fields }, new Map([["ff", grant]]))).toBe(line);
  });
});
