import { groupIntoHistories, type Manifest } from "@quorate/backup";
import type { AgentStatus } from "@quorate/backup-agent";
import { decodeUtf8 } from "@quorate/base";
import { sizeText } from "@quorate/inspection";
import { renderBackups, renderStatus } from "./backup-output";

const NOON = Date.UTC(2026, 0, 31, 12);
const HOUR = 3_600_000;

const full = {
  ...{
    id: "one",
    kind: "full",
    parent: undefined,
    revision: 100,
    createdAt: NOON,
    keys: 40,
    clusterId: 0xc1n,
  },
  ...{ data: { bytes: 3 * 2 ** 20, sha256: "a" }, sinceRevision: 0, compactRevision: -1, marks: [] },
  encryption: { algorithm: "aes-256-gcm", keyId: "0badcafe" },
} as unknown as Manifest;
const next: Manifest = {
  ...{ ...full, id: "two", kind: "incremental", revision: 120, sinceRevision: 100, createdAt: NOON + HOUR },
  ...{ parent: { id: "one", sha256: "a" }, data: { bytes: 900, sha256: "b" }, encryption: undefined },
};
const orphan: Manifest = {
  ...next,
  id: "three",
  createdAt: next.createdAt + 1,
  parent: { id: "gone", sha256: "c" },
};

/** The cells of a table, without its lines. */
function cells(table: Uint8Array): string[][] {
  return decodeUtf8(table)
    .split("\n")
    .filter((line) => /[a-z0-9]/i.test(line))
    .map((line) =>
      line
        .split(/[|│]/)
        .map((cell) => cell.trim())
        .filter((cell) => cell !== ""),
    );
}

describe("a list of backups", () => {
  it("shows ages, sizes and the length of each chain", () => {
    const [head, ...rows] = cells(
      renderBackups(
        { histories: groupIntoHistories([full, next, orphan]), problems: [] },
        NOON + 3 * HOUR,
        false,
      ),
    );
    expect(head).toEqual(["ID", "KIND", "REVISION", "TIME", "AGE", "SIZE", "KEYS", "CHAIN", "ENCRYPTED"]);
    expect(rows).toEqual([
      ["one", "full", "100", "2026-01-31T12:00:00Z", "3 h ago", "3.0 MiB", "40", "1", "0badcafe"],
      ["two", "incremental", "120", "2026-01-31T13:00:00Z", "2 h ago", "900 B", "-", "2", "no"],
      ["three", "incremental", "120", "2026-01-31T13:00:00Z", "2 h ago", "900 B", "-", "broken", "no"],
    ]);
  });

  it("shows sizes in a readable unit", () => {
    expect([0, 1023, 1024, 5 * 2 ** 30, 2 ** 60].map(sizeText)).toEqual([
      ...["0 B", "1023 B", "1.0 KiB", "5.0 GiB", "1048576.0 TiB"],
    ]);
  });
});

describe("the status of agents", () => {
  it("shows the last and the next backups", () => {
    const status: AgentStatus = {
      targetAddress: "/backups",
      active: { id: "a1", name: "first", startedAt: NOON },
      standby: [{ id: "b2", name: "second", startedAt: NOON }],
      ...{ target: "/backups", running: undefined, late: true, lastSuccessAt: undefined, last: undefined },
      continuous: false,
      lastFailure: { at: NOON, reason: "the disk is full" },
      next: { full: NOON + 15 * HOUR, incremental: NOON + 90_000, verify: undefined },
    };
    expect(Object.fromEntries(cells(renderStatus(status, NOON + 30_000, false)))).toEqual({
      ...{ FIELD: "VALUE", "active agent": "first a1 since 2026-01-31T12:00:00Z", standby: "second b2" },
      ...{
        target: "/backups",
        running: "nothing",
        late: "yes",
        "last success": "never",
        "last backup": "none",
      },
      "last failure": "2026-01-31T12:00:00Z: the disk is full",
      "next full": "2026-02-01T03:00:00Z (in 15 h)",
      "next incremental": "2026-01-31T12:01:30Z (in 1 min)",
      "next verification": "never",
    });
  });
});
