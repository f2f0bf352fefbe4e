import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { utf8 } from "@quorate/base";
import { NO_LEASE, type Event, type Revision } from "@quorate/mvcc";
import type { Term } from "@quorate/raft";
import { STATE_COLUMNS, StateMachine, type Command, type StateColumn } from "@quorate/state-machine";
import { RocksKeyValueStore } from "@quorate/storage-rocksdb";
import type { EventPosition } from "@quorate/watch";
import { decodeHistoryResponse, encodeFeedBatch } from "@quorate/wire";
import { FEED_BYTES_MAX } from "../src/watch-feed/feed-source";
import { encodeHistory, fitsFeed, withPreviousValues } from "../src/watch-feed/history";

/**
 * Measures how long the applier needs for one part of a revision that deletes everything, and for the largest
 * feed batch. Run the compiled file with node.
 */
const CASES = [
  { what: "300,000 small keys", keys: Number(process.argv[2] ?? 300_000), valueBytes: 10 },
  { what: "100 values of 1 MB", keys: 100, valueBytes: 1_000_000 },
];

async function main(): Promise<void> {
  for (const each of CASES) {
    const directory = mkdtempSync(join(tmpdir(), "quorate-history-bench-"));
    try {
      await measure(directory, each);
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  }
}

async function measure(directory: string, { what, keys, valueBytes }: (typeof CASES)[number]): Promise<void> {
  await using store = await RocksKeyValueStore.open<StateColumn>({
    directory,
    columns: STATE_COLUMNS,
    smallColumns: ["lease", "meta"],
    createIfMissing: true,
  });
  const stateMachine = new StateMachine({}, { view: store });
  const batch = store.batch();
  const apply = (commands: readonly Command[]): readonly Event[] => {
    const entry = { index: stateMachine.position.index + 1, term: 1, commands };
    const { events } = stateMachine.apply([entry], batch);
    batch.write({ sync: false });
    return events;
  };
  const value = new Uint8Array(valueBytes).fill(7);
  for (let at = 0; at < keys; at += 1000)
    apply(Array.from({ length: Math.min(1000, keys - at) }, (_, key) => put(at + key, value)));
  const range = { key: utf8("/"), rangeEnd: utf8("0"), prevKv: false };
  const events = apply([{ kind: "delete-range", request: range }]);

  const { revision } = stateMachine.position;
  for (const withPrevious of [true, false]) {
    const times: number[] = [];
    for (let from: EventPosition = { main: revision, sub: 0 }; from.main <= revision;) {
      const request = { from, bytesMax: 2 ** 31, withPrevious };
      const bytes = timed(times, () =>
        encodeHistory(
          { ...stateMachine.position, view: store, repeatedChanges: stateMachine.repeatedChanges },
          request,
          { authVersion: 2 },
        ),
      );
      const response = decodeHistoryResponse(bytes);
      if (response.kind === "compacted") throw new Error("nothing is compacted");
      from = response.next;
    }
    report(`${what}, ${withPrevious ? "with" : "without"} previous values`, times);
  }
  let fitting = events;
  while (!fitsFeed(store, fitting, -1 as Revision, FEED_BYTES_MAX))
    fitting = fitting.slice(0, Math.floor(fitting.length * 0.9));
  const times: number[] = [];
  const head = {
    prevRevision: 0 as Revision,
    revision,
    compactRevision: -1 as Revision,
    term: 1 as Term,
    authVersion: 2,
  };
  for (let turn = 0; turn < 20; turn += 1)
    timed(times, () =>
      encodeFeedBatch({ ...head, bare: false }, withPreviousValues(store, fitting, -1 as Revision)),
    );
  report(`${what}: a feed batch of ${fitting.length}`, times);
}

function timed<T>(times: number[], work: () => T): T {
  const from = process.threadCpuUsage();
  const result = work();
  const { user, system } = process.threadCpuUsage(from);
  times.push((user + system) / 1000);
  return result;
}

function report(what: string, times: readonly number[]): void {
  const sorted = [...times].sort((a, b) => a - b);
  const at = (share: number): string => sorted[Math.floor((sorted.length - 1) * share)]!.toFixed(1);
  console.log(`${what.padEnd(50)} ${times.length} parts, p50 ${at(0.5)} ms, max ${at(1)} ms`);
}

function put(key: number, value: Uint8Array): Command {
  const request = { prevKv: false, ignoreValue: false, ignoreLease: false, lease: NO_LEASE };
  return { kind: "put", request: { ...request, key: utf8(`/registry/pods/pod-${key}`), value } };
}

if (require.main === module) void main();
