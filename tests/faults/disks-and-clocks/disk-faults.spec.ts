import { spawn, type ChildProcess } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { createInterface, type Interface } from "node:readline";

import { inheritedEnvironment, killAndWait } from "../../harness/child-process";
import {
  diskFaultsEnvironment,
  failSyncs,
  failWrites,
  injectedFaultCount,
  fillDisk,
  lieAboutSyncs,
  startRecordingSyncs,
  release,
  stallSyncs,
  recordedSyncs,
} from "../../harness/disk-faults";
import { eventually } from "../../harness/eventually";
import { losePower } from "../../harness/power-loss";
import { describeWithPreloading } from "../../harness/preloaded-library";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import type { Step } from "./writer";

const withinMs = 10_000;

describeWithPreloading("a disk that loses its power", () => {
  const { start, disk, contents } = useDisks();

  it("keeps exactly what was synced, under names that were synced", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "kept", text: "synced, " });
    await writer.does({ do: "datasync", path: "kept" });
    await writer.does({ do: "write", path: "kept", text: "not synced" });
    await writer.does({ do: "write", path: "empty", text: "its name is synced, it is not" });
    await writer.does({ do: "sync-folder", path: "." });
    await writer.does({ do: "write", path: "nameless", text: "synced" });
    await writer.does({ do: "sync", path: "nameless" });
    await writer.dies();

    const lost = losePower(disk());

    expect(contents()).toEqual({ kept: "synced, ", empty: "" });
    expect(lost).toEqual({ bytes: 10 + 29 + 6, names: 1 });
  });

  it("restores synced content that was overwritten or truncated", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "slots", text: "first second" });
    await writer.does({ do: "sync", path: "slots" });
    await writer.does({ do: "sync-folder", path: "." });
    await writer.does({ do: "write", path: "slots", at: 0, text: "FIRST" });
    await writer.does({ do: "sync", path: "slots" });
    await writer.does({ do: "write", path: "slots", at: 6, text: "SECOND" });
    await writer.does({ do: "cut", path: "slots", size: 8 });
    await writer.dies();

    losePower(disk());

    expect(contents()).toEqual({ slots: "FIRST second" });
  });

  it("undoes renames and removals until their directory is synced", async () => {
    await using writer = start();
    for (const path of ["current", "removed"]) {
      await writer.does({ do: "write", path, text: `old ${path}` });
      await writer.does({ do: "sync", path });
    }
    await writer.does({ do: "sync-folder", path: "." });
    await writer.does({ do: "write", path: "new", text: "new current" });
    await writer.does({ do: "sync", path: "new" });
    await writer.does({ do: "rename", path: "new", to: "current" });
    await writer.does({ do: "remove", path: "removed" });
    await writer.dies();
    losePower(disk());
    expect(contents()).toEqual({ current: "old current", removed: "old removed" });

    await using second = start();
    await second.does({ do: "write", path: "new", text: "new current" });
    await second.does({ do: "sync", path: "new" });
    await second.does({ do: "rename", path: "new", to: "current" });
    await second.does({ do: "remove", path: "removed" });
    await second.does({ do: "sync-folder", path: "." });
    await second.dies();
    losePower(disk());
    expect(contents()).toEqual({ current: "new current" });
  });

  it("loses a directory with its files if its name was not synced", async () => {
    await using writer = start();
    for (const path of ["whole", "lost"]) {
      await writer.does({ do: "folder", path });
      await writer.does({ do: "write", path: `${path}/file`, text: "content" });
      await writer.does({ do: "sync", path: `${path}/file` });
      await writer.does({ do: "sync-folder", path });
      if (path === "whole") await writer.does({ do: "sync-folder", path: "." });
    }
    await writer.dies();

    losePower(disk());

    expect(contents()).toEqual({ "whole/file": "content" });
  });

  it("tells a new file from a removed one with the same inode number", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "first", text: "first" });
    await writer.does({ do: "sync", path: "first" });
    await writer.does({ do: "sync-folder", path: "." });
    await writer.does({ do: "remove", path: "first" });
    await writer.dies(); // no process has it open any more, so the inode number is free
    await using second = start();
    await second.does({ do: "write", path: "second", text: "second" });
    await second.does({ do: "sync", path: "second" });
    await second.dies();

    losePower(disk());

    expect(contents()).toEqual({ first: "first" });
  });

  it("syncs data that an earlier process left unsynced, as the kernel does", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "log", text: "one " });
    await writer.does({ do: "sync", path: "log" });
    await writer.does({ do: "sync-folder", path: "." });
    await writer.does({ do: "write", path: "log", text: "two " });
    await writer.dies();
    await using second = start();
    await second.does({ do: "write", path: "log", text: "three" });
    await second.does({ do: "sync", path: "log" });
    await second.dies();

    losePower(disk());

    expect(contents()).toEqual({ log: "one two three" });
  });

  it("may keep a part of what was not synced", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "log", text: "synced " });
    await writer.does({ do: "sync", path: "log" });
    await writer.does({ do: "sync-folder", path: "." });
    await writer.does({ do: "write", path: "log", text: "torn tail" });
    await writer.dies();

    losePower(disk(), { random: () => 0.5 });

    expect(contents()).toEqual({ log: "synced torn " });
  });
});

describeWithPreloading("a faulty disk", () => {
  const { start, disk, contents } = useDisks();

  it("fails the given number of syncs, and never writes their data", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "log", text: "one " });
    await writer.does({ do: "sync", path: "log" });
    await writer.does({ do: "sync-folder", path: "." });
    await writer.does({ do: "write", path: "log", text: "two " });
    failSyncs(disk(), { times: 1 });
    await writer.does({ do: "datasync", path: "log" }, "EIO");
    await writer.does({ do: "datasync", path: "log" });
    await writer.dies();
    expect(contents()).toEqual({ log: "one two " }); // the data is still in the page cache
    await using second = start();
    await second.does({ do: "sync", path: "log" });
    await second.dies();

    losePower(disk());

    expect(contents()).toEqual({ log: "one " });
    expect(injectedFaultCount(disk())).toBe(1);
  });

  it("fails only below the given path", async () => {
    await using writer = start();
    await writer.does({ do: "folder", path: "raft" });
    for (const path of ["raft/log", "rafter"]) await writer.does({ do: "write", path, text: "text" });
    failSyncs(disk(), { part: "raft" });
    await writer.does({ do: "sync", path: "raft/log" }, "EIO");
    await writer.does({ do: "sync-folder", path: "raft" }, "EIO");
    await writer.does({ do: "sync", path: "rafter" });
    release(disk());
    await writer.does({ do: "sync", path: "raft/log" });
  });

  it("refuses new data while it is full", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "log", text: "before" });
    fillDisk(disk());
    await writer.does({ do: "write", path: "log", text: "while" }, "ENOSPC");
    await writer.does({ do: "open", path: "new" }, "ENOSPC");
    await writer.does({ do: "folder", path: "folder" }, "ENOSPC");
    await writer.does({ do: "sync", path: "log" });
    release(disk());
    await writer.does({ do: "write", path: "log", text: " and after" });

    expect(contents()).toEqual({ log: "before and after" });
  });

  it("fails writes with the given error", async () => {
    await using writer = start();
    failWrites(disk(), { error: "EIO", times: 1, part: "log" });
    await writer.does({ do: "write", path: "other", text: "x" });
    await writer.does({ do: "open", path: "log" }, "EIO");
    await writer.does({ do: "write", path: "log", text: "x" });
  });

  it("holds syncs up until it is released", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "log", text: "text" });
    stallSyncs(disk());
    let ended = false;
    const sync = writer.does({ do: "sync", path: "log" }).then(() => (ended = true));
    await eventually("the sync to hang", { withinMs }, () => injectedFaultCount(disk()) === 1);
    expect(ended).toBe(false);
    release(disk());
    await sync;
  });

  it("makes each sync take longer", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "log", text: "text" });
    stallSyncs(disk(), { eachMs: 300 });
    const from = performance.now();
    await writer.does({ do: "sync", path: "log" });
    expect(performance.now() - from).toBeGreaterThan(299);
  });

  it("tells which syncs were done", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "log", text: "text" });
    await writer.does({ do: "sync", path: "log" });
    startRecordingSyncs(disk());
    await writer.does({ do: "datasync", path: "log" });
    await writer.does({ do: "sync-folder", path: "." });

    expect(recordedSyncs(disk())).toEqual(["fdatasync log", "fsync "]);
  });

  it("can report a sync that it didn't do", async () => {
    await using writer = start();
    await writer.does({ do: "write", path: "log", text: "text" });
    await writer.does({ do: "sync-folder", path: "." });
    lieAboutSyncs(disk());
    await writer.does({ do: "sync", path: "log" });
    await writer.dies();

    losePower(disk());

    expect(contents()).toEqual({ log: "" });
  });
});

/** A new disk for each test, with processes that use it. */
function useDisks() {
  let directory: TemporaryDirectory;
  let disks = 0;
  beforeAll(async () => {
    directory = await temporaryDirectory("shim");
    mkdirSync(join(directory.path, "root"));
  });
  afterAll(() => directory[Symbol.asyncDispose]());
  const disk = (): string => join(directory.path, "root", `disk${disks}`);
  beforeEach(() => {
    disks += 1;
    mkdirSync(disk());
  });
  return {
    disk,
    start: () => new Writer(join(directory.path, "root"), disk()),
    /** The contents of all files, by path. */
    contents: () =>
      Object.fromEntries(
        readdirSync(disk(), { recursive: true, encoding: "utf8" })
          .filter((path) => statSync(join(disk(), path)).isFile())
          .map((path) => [path, readFileSync(join(disk(), path), "utf8")]),
      ),
  };
}

/** A process that runs `writer.ts`. */
class Writer implements AsyncDisposable {
  readonly #child: ChildProcess;
  readonly #responses: AsyncIterator<string>;

  constructor(root: string, disk: string) {
    const program = join(repositoryRoot, "tests/dist/faults/disks-and-clocks/writer.js");
    this.#child = spawn(nodeExecutable, [program, disk], {
      stdio: ["pipe", "pipe", "inherit"],
      env: { ...inheritedEnvironment(), ...diskFaultsEnvironment(root) },
    });
    const lines: Interface = createInterface({ input: this.#child.stdout! });
    this.#responses = lines[Symbol.asyncIterator]();
  }

  async does(step: Step, response = "ok"): Promise<void> {
    this.#child.stdin!.write(`${JSON.stringify(step)}\n`);
    const { value } = await this.#responses.next();
    expect({ step, answer: value as string }).toEqual({ step, answer: response });
  }

  dies(): Promise<void> {
    return killAndWait(this.#child);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.dies();
  }
}
