import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import timers from "node:timers/promises";
import type { Command } from "@quorate/state-machine";
import { encodeSnapshotRows } from "@quorate/wire";
import { putRequest } from "../../mvcc/testing/requests";
import { fullRows, incrementRows } from "../../state-machine/testing/backup-rows";
import { StateFixture } from "../../state-machine/testing/state-fixture";
import { HashMismatchError, type RestoredBackup } from "./restore-state";
import { hashInScratchDirectory } from "./scratch-state";

const scratchDirectory = mkdtempSync(join(tmpdir(), "quorate-scratch-spec-"));
afterAll(() => rmSync(scratchDirectory, { recursive: true, force: true }));

const source = new StateFixture();
const put = (key: string, value: string): void => {
  const command: Command = { kind: "put", request: putRequest(key, value) };
  source.apply([source.entry(command)]);
};
put("a", "1");
put("b", "2");
const since = source.machine.position.revision;
const full = encodeSnapshotRows(fullRows(source.view));
put("a", "3");
const missed = source.machine.position.revision;
put("c", "4");
const { revision, compactRevision } = source.machine.position;

function backups(increment: Uint8Array): RestoredBackup[] {
  const once = async function* (bytes: Uint8Array): AsyncGenerator<Uint8Array> {
    yield bytes;
  };
  return [
    { kind: "full", chunks: once(full) },
    { kind: "incremental", chunks: once(increment) },
  ];
}

function hashOfSource(): number {
  const started = source.machine.hashKv(revision);
  if (!started.ok) throw new Error("the source cannot be hashed");
  using run = started.run;
  return run.step(1000)!;
}

afterEach(() => jest.restoreAllMocks());

describe("a trial restore", () => {
  const increment = encodeSnapshotRows(incrementRows(source.view, since));
  const hash = hashOfSource();

  it("returns the hash of the source and leaves no files", async () => {
    const expected = { hash, revision, compactRevision };
    expect(
      await hashInScratchDirectory({ scratchDirectory, backups: backups(increment), revision, expected }),
    ).toBe(hash);
    expect(readdirSync(scratchDirectory)).toEqual([]);
  });

  it("fails if the restored data differs", async () => {
    const expected = { hash: hash + 1, revision, compactRevision };
    const restoring = hashInScratchDirectory({
      scratchDirectory,
      backups: backups(increment),
      revision,
      expected,
    });
    await expect(restoring).rejects.toBeInstanceOf(HashMismatchError);
    expect(readdirSync(scratchDirectory)).toEqual([]);
  });

  it("lets other work run after about each MiB that it hashes", async () => {
    const large = new StateFixture();
    for (let at = 0; at < 256; at += 1)
      large.apply([large.entry({ kind: "put", request: putRequest(`${at}`, "x".repeat(32 * 1024)) })]);
    const position = large.machine.position;
    const chunks = (async function* () {
      yield encodeSnapshotRows(fullRows(large.view));
    })();
    const turns = jest.spyOn(timers, "setImmediate");
    // With a wrong hash, no later step follows that could yield too.
    const request = { revision: position.revision, expected: { ...position, hash: 0 } };
    const restoring = hashInScratchDirectory({
      scratchDirectory,
      backups: [{ kind: "full", chunks }],
      ...request,
    });
    await expect(restoring).rejects.toBeInstanceOf(HashMismatchError);
    expect(turns.mock.calls.length).toBeGreaterThanOrEqual(6);
  });

  it("fails if changes are missing, at the beginning or at the end", async () => {
    const late = encodeSnapshotRows(incrementRows(source.view, missed));
    await expect(
      hashInScratchDirectory({ scratchDirectory, backups: backups(late), revision }),
    ).rejects.toMatchObject({
      code: "replay-mismatch",
    });
    const cut = encodeSnapshotRows(
      incrementRows(source.view, since).filter(({ column }) => column !== "event"),
    );
    await expect(
      hashInScratchDirectory({ scratchDirectory, backups: backups(cut), revision }),
    ).rejects.toMatchObject({
      code: "restore",
    });
  });
});
