import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTelemetryFailure } from "@quorate/telemetry";
import { buildSync } from "esbuild";
import type { ChannelCodec } from "./thread-channel";
import { ThreadRef } from "./thread-ref";

/**
 * A thread that reports each number, and fails at a negative one. Its metrics fail at a fraction. Odd numbers
 * are cloned.
 */
const ECHO = `
import { guardTelemetry } from "@quorate/telemetry";
import { runThread } from "./thread-main";
const codec = {
  write: (n, record) => n % 2 === 0 && (record.number(n), true),
  read: (record) => record.number(),
  pack: (value) => ({ value, transfer: [] }),
  unpack: (value) => value,
};
runThread({ messages: codec, reports: codec }, async (_, reports) => ({
  actor: { receive(n) { if (n < 0) throw new Error("negative"); guardTelemetry("metrics", () => BigInt(n)); reports.tell(n); } },
  started: {},
  close: async () => {},
}));`;

describe("ThreadRef", () => {
  const directory = mkdtempSync(join(tmpdir(), "thread-ref-"));
  const entry = join(directory, "echo.js");
  beforeAll(() => {
    const stdin = { contents: ECHO, resolveDir: __dirname };
    buildSync({ stdin, bundle: true, platform: "node", outfile: entry });
  });
  afterAll(() => rmSync(directory, { recursive: true }));

  function start(report: (n: number) => void, failed: (error: Error) => void, steps: string[] = []) {
    const codec: ChannelCodec<number> = {
      write: (n, record) => (steps.push(`sent ${n}`), n % 2 === 0 && (record.number(n), true)),
      read: (record) => record.number(),
      pack: (value) => ({ value, transfer: [] }),
      unpack: (value) => value,
    };
    const codecs = { messages: codec, reports: codec };
    return new ThreadRef<number, number, unknown>(
      { name: "echo", entry, data: undefined },
      { codecs, report, failed },
    );
  }

  it("sends messages after the writes to sockets of the same turn, and handles them before it closes", async () => {
    const steps: string[] = [];
    const [reported, failed] = [jest.fn(), jest.fn()];
    const thread = start(reported, failed, steps);
    process.nextTick(() => steps.push("written")); // connections write at this time
    thread.tell(1);
    thread.tell(2);
    await new Promise((resolve) => setImmediate(resolve));
    expect(steps).toEqual(["written", "sent 1", "sent 2"]);
    thread.tell(3);
    await thread.close();
    expect(reported.mock.calls).toEqual([[1], [2], [3]]);
    expect(failed).not.toHaveBeenCalled();
  });

  it("loses no message and no wake-up while both threads work at once", async () => {
    const COUNT = 50_000;
    const reported: number[] = [];
    const done = Promise.withResolvers<void>();
    let next = 0;
    const thread = start((n) => {
      if (reported.push(n) === COUNT) done.resolve();
      if (next < COUNT) thread.tell(next++);
    }, done.reject);
    while (next < 7) thread.tell(next++);
    await done.promise;
    await thread.close();
    expect(reported.findIndex((n, at) => n !== at)).toBe(-1);
  });

  it("passes on an exception in a thread's metrics, and the thread goes on", async () => {
    const [reported, failed, heard] = [jest.fn(), jest.fn(), jest.fn()];
    onTelemetryFailure(heard);
    const thread = start(reported, failed);
    thread.tell(0.5);
    await thread.close();
    onTelemetryFailure(undefined);
    expect(heard.mock.calls).toMatchObject([["metrics", { name: "RangeError" }]]);
    expect(reported.mock.calls).toEqual([[0.5]]);
    expect(failed).not.toHaveBeenCalled();
  });

  it("passes on the last reports of a thread before its error", async () => {
    const heard: unknown[] = [];
    const failed = Promise.withResolvers<Error>();
    const thread = start((n) => heard.push(n), failed.resolve);
    await thread.started(); // an earlier error would reject this promise, too
    thread.tell(4);
    thread.tell(-1);
    heard.push((await failed.promise).message);
    await thread.close();
    expect(heard).toEqual([4, "negative"]);
  });
});
