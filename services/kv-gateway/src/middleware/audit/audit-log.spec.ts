import { mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { utf8, VirtualTime } from "@quorate/base";
import { onTelemetryFailure } from "@quorate/telemetry";
import type { AuditEntry } from "./audit-entry";
import { BACKLOG_BYTES_MAX } from "./audit-file";
import { AuditLog } from "./audit-log";
import { auditedKey } from "./described-operations";

const ENTRY_BYTES_MAX = 64 * 1024;
const onLinux = process.platform === "linux" ? it : it.skip;

describe("AuditLog", () => {
  let directory: string;
  let path: string;
  const time = new VirtualTime();

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "quorate-audit-"));
    path = join(directory, "audit.log");
  });
  afterEach(() => {
    onTelemetryFailure(undefined);
    rmSync(directory, { recursive: true });
  });

  function open(publish?: (line: string) => void): AuditLog {
    const logger = { info: () => undefined, warn: () => undefined, error: () => undefined };
    return new AuditLog(
      { path, fileBytesMax: Infinity, filesMax: 2, gateway: "m1" },
      time,
      () => 0,
      logger,
      publish,
    );
  }

  const lines = (): string[] => readFileSync(path, "utf8").split("\n").slice(0, -1);
  const entries = (): AuditEntry[] => lines().map((line) => JSON.parse(line) as AuditEntry);

  it("writes entries that it can't publish, and counts one that it can't encode as lost", async () => {
    onTelemetryFailure(jest.fn());
    const log = open(() => {
      throw new Error("bug");
    });
    log.record({ operation: "Put", outcome: "ok" });
    log.record({ operation: "Txn", outcome: "ok", revision: 1n as never });
    await log.close();
    expect(entries().map(({ n, operation }) => `${n} ${operation}`)).toEqual([
      "1 AuditStart",
      "2 Put",
      "4 EntriesLost",
      "5 AuditStop",
    ]);
    expect(log.counters.lost).toBe(1);
  });

  it("tells when the gateway starts and stops, and numbers the entries", async () => {
    const published: string[] = [];
    const log = open((line) => published.push(line));
    log.record({ operation: "Put", outcome: "ok" });
    await log.close();
    expect(entries().map(({ n, operation }) => [n, operation])).toEqual([
      [1, "AuditStart"],
      [2, "Put"],
      [3, "AuditStop"],
    ]);
    expect(entries()[1]).toEqual({
      time: "1970-01-01T00:00:00.000Z",
      gateway: "m1",
      n: 2,
      operation: "Put",
      outcome: "ok",
    });
    expect(published).toEqual(lines());
  });

  it("spreads the keys of a large request over several entries, and leaves none out", async () => {
    const keys = Array.from({ length: 300 }, (_, at) =>
      auditedKey("delete", { key: utf8(`${at}/${"\x01".repeat(900)}`), rangeEnd: new Uint8Array(2000) }),
    );
    const log = open();
    log.record({ operation: "Txn", keys, outcome: "ok" });
    await log.close();
    const parts = entries().filter(({ operation }) => operation === "Txn");
    expect(parts.flatMap((entry) => entry.keys)).toEqual(keys);
    expect(parts.map(({ part }) => part)).toEqual([undefined, ...parts.slice(1).map((_, at) => at + 2)]);
    expect(Math.max(...lines().map((line) => Buffer.byteLength(line)))).toBeLessThan(ENTRY_BYTES_MAX);
  });

  onLinux("counts the entries that get lost, and says so in the log as soon as it can", async () => {
    symlinkSync("/dev/full", path);
    const log = open();
    const details = { name: "x".repeat(1024 * 1024) };
    for (let at = 0; at < 20; at += 1) log.record({ operation: "UserAdd", details, outcome: "ok" });
    expect(log.isBehind).toBe(true);
    while (log.counters.lost === 0) log.record({ operation: "UserAdd", details, outcome: "ok" });
    const { lost } = log.counters;
    expect(lost).toBeGreaterThanOrEqual(20 - BACKLOG_BYTES_MAX / 1024 / 1024);
    // The first write must have failed before the disk gets room.
    await new Promise((resolve) => setImmediate(resolve));
    rmSync(path);
    while (log.isBehind) {
      time.advance(1000);
      await new Promise((resolve) => setImmediate(resolve));
    }
    await log.close();
    const told = entries().filter(({ operation }) => operation === "EntriesLost");
    expect(told.map((entry) => entry.details)).toEqual([{ entries: String(lost) }]);
  });
});
