import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { systemClock, systemScheduler } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import { encodeCommandBatch, encodeReadRequest, type RawCommand } from "@quorate/wire";
import { ApplierActor } from "../src/apply/applier-actor";
import { NO_CRASHES } from "../testing/applier-fakes";
import { BackgroundPace } from "../src/disk/background-pace";
import { BACKGROUND_WORK_DEFAULTS } from "../src/apply/background-work";
import { FileHoldMarkerStore } from "../src/apply/hold-marker";
import { AppliedState } from "../src/disk/applied-state";
import { openAppliedState } from "../src/disk/open-applied-state";
import type { ApplierMessage, ApplierReport } from "../src/messages/applier-messages";
import { SnapshotHandler } from "../src/snapshots/snapshot-handler";

/**
 * Measures the applier on RocksDB, from the bytes of a request to those of its response: its own processor
 * time, that of the other threads, which mostly flush and merge, and the bytes written to disk. Run the
 * compiled file with node. Arguments: names of loads; default: all.
 */
interface Load {
  readonly kind: "put" | "txn" | "get" | "list";
  readonly valueBytes: number;
  readonly keys: number;
  readonly calls: number;
  /** Calls in one message. */
  readonly together: number;
  readonly isWatched?: boolean;
  /** The keys of a read are written twice. */
  readonly isUpdated?: boolean;
  /** Calls after which the earlier history is compacted. */
  readonly compactEvery?: number;
}

const LOADS: Readonly<Record<string, Load>> = {
  "put-1": { kind: "put", valueBytes: 256, keys: 20_000, calls: 40_000, together: 1 },
  "put-30": { kind: "put", valueBytes: 256, keys: 20_000, calls: 150_000, together: 30 },
  "txn-30": { kind: "txn", valueBytes: 256, keys: 20_000, calls: 45_000, together: 30 },
  "txn-30-compacted": {
    kind: "txn",
    valueBytes: 256,
    keys: 20_000,
    calls: 45_000,
    together: 30,
    compactEvery: 9000,
  },
  "txn-30-new": { kind: "txn", valueBytes: 256, keys: 1e9, calls: 45_000, together: 30 },
  "large-30": { kind: "put", valueBytes: 10_240, keys: 20_000, calls: 30_000, together: 30 },
  "watched-1": { kind: "put", valueBytes: 256, keys: 1000, calls: 30_000, together: 1, isWatched: true },
  "watched-large": { kind: "txn", valueBytes: 10_240, keys: 1000, calls: 2000, together: 1, isWatched: true },
  "get-1": { kind: "get", valueBytes: 256, keys: 10_000, calls: 150_000, together: 1 },
  "get-30": { kind: "get", valueBytes: 256, keys: 10_000, calls: 300_000, together: 30 },
  "get-30-updated": {
    kind: "get",
    valueBytes: 256,
    keys: 10_000,
    calls: 300_000,
    together: 30,
    isUpdated: true,
  },
  "get-30-cold": {
    kind: "get",
    valueBytes: 256,
    keys: 200_000,
    calls: 90_000,
    together: 30,
    isUpdated: true,
  },
  "list-small-updated": {
    kind: "list",
    valueBytes: 256,
    keys: 500,
    calls: 2000,
    together: 1,
    isUpdated: true,
  },
  "list-small": { kind: "list", valueBytes: 256, keys: 500, calls: 2000, together: 1 },
  list: { kind: "list", valueBytes: 10_240, keys: 500, calls: 400, together: 1 },
};
const PUTS_PER_TXN = 8;
const MIB = 1024 * 1024;
const TERM = 1 as Term;
/** Random bytes, because the engine compresses others. */
const RANDOM = randomBytes(MIB);

async function measure(name: string, load: Load): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "quorate-applier-bench-"));
  const { storage } = await openAppliedState(directory, 0 as LogIndex);
  try {
    const state = new AppliedState({ storage });
    using applier = applierOn(state, directory);
    const turn = (message: ApplierMessage): void => {
      applier.receive(message);
      applier.turnEnded();
    };
    if (load.isWatched === true) turn({ kind: "feed", mode: "full" });
    const isRead = load.kind === "get" || load.kind === "list";
    let index = 0;
    const puts = !isRead ? 0 : load.isUpdated === true ? 2 * load.keys : load.keys;
    for (let from = 0; from < puts; from += 500)
      turn(
        applyOf(
          (index += 1),
          numbers(from, 500).map((n) => commandOf({ ...load, kind: "put" }, n)),
        ),
      );
    const messages = numbers(0, load.calls / load.together).map((at) => {
      const calls = numbers(at * load.together, load.together);
      return isRead
        ? readOf(load, calls)
        : applyOf(
            at + 1,
            calls.flatMap((n) => [commandOf(load, n), ...compactionAt(load, n)]),
          );
    });
    const before = usage();
    for (const [at, message] of messages.entries()) {
      turn(message);
      if (at % 16 === 0) await nextTurn();
    }
    const { compactRevision } = state.stateMachine.position;
    while (state.stateMachine.physicallyCompacted < compactRevision) await sleep(10);
    const [own, all, bytes] = usage().map((after, at) => (after - before[at]!) / load.calls);
    console.log(
      `${name}: applier ${own!.toFixed(1)} µs, others ${(all! - own!).toFixed(1)} µs, ${Math.round(bytes!)} bytes`,
    );
  } finally {
    await storage[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true, force: true });
  }
}

function applierOn(state: AppliedState, directory: string): ApplierActor {
  const reports = {
    tell(report: ApplierReport): void {
      if (report.kind === "answer-failed" || report.kind === "apply-failed") throw new Error(report.why);
      // The main thread returns the memory of large responses in the same way.
      if (report.kind === "read-answer" && report.bytes.length > MIB)
        applier.receive({ kind: "memory", memory: report.bytes.buffer as ArrayBuffer });
    },
  };
  const clock = systemClock;
  const options = {
    clusterId: 1n << 62n,
    memberId: (1n << 61n) as MemberId,
    firstResponseId: 1n,
    mayHaveAppliedUpTo: 0,
    background: BACKGROUND_WORK_DEFAULTS,
    syncEntries: 1000,
    syncBytes: 16 * MIB,
    sliceBytesMax: MIB,
    largeSliceBytesMax: 8 * MIB,
    sliceRowsMax: 10_000,
  };
  const snapshots = new SnapshotHandler({ chunkBytesMax: MIB, windowChunks: 1 }, { state, reports, clock });
  const marks = new FileHoldMarkerStore(directory);
  const applier: ApplierActor = new ApplierActor(options, {
    state,
    snapshots,
    holdMarkers: marks,
    crashDetector: NO_CRASHES,
    reports,
    clock,
    background: new BackgroundPace(options.background, { clock, scheduler: systemScheduler }),
  });
  return applier;
}

/** Microseconds of this thread and of the process, and written bytes. */
function usage(): number[] {
  const written = Number(/^wchar: (\d+)/m.exec(readFileSync("/proc/self/io", "utf8"))![1]);
  return [
    ...[process.threadCpuUsage(), process.cpuUsage()].map(({ user, system }) => user + system),
    written,
  ];
}

function numbers(from: number, count: number): number[] {
  return Array.from({ length: count }, (_none, at) => from + at);
}

/** Successive keys lie far apart. */
function keyOf({ keys }: Load, n: number): Uint8Array {
  const key = Buffer.alloc(8, 1);
  key.writeUint32LE(n % keys, 1);
  return key;
}

function commandOf(load: Load, n: number): RawCommand {
  const put = (at: number): { key: Uint8Array; value: Uint8Array } => {
    const from = (at * 10_007) % (RANDOM.length - load.valueBytes);
    return { key: keyOf(load, at), value: RANDOM.subarray(from, from + load.valueBytes) };
  };
  if (load.kind === "put") return { kind: "put", bytes: etcdserverpb.PutRequest.encode(put(n)).finish() };
  const success = numbers(n * PUTS_PER_TXN, PUTS_PER_TXN).map((at) => ({ requestPut: put(at) }));
  return { kind: "txn", bytes: etcdserverpb.TxnRequest.encode({ success }).finish() };
}

function compactionAt({ compactEvery = Infinity }: Load, n: number): RawCommand[] {
  if ((n + 1) % compactEvery !== 0) return [];
  return [{ kind: "compact", bytes: etcdserverpb.CompactionRequest.encode({ revision: n }).finish() }];
}

function applyOf(at: number, commands: readonly RawCommand[]): ApplierMessage {
  const index = at as LogIndex;
  const entry = { index, term: TERM, type: "command", chain: 0, data: encodeCommandBatch(commands) } as const;
  return { kind: "apply", raftTerm: TERM, entries: [entry], awaited: [{ index, answerAs: undefined }] };
}

function readOf(load: Load, calls: readonly number[]): ApplierMessage {
  const reads = calls.map((n) => {
    const range =
      load.kind === "get" ? { key: keyOf(load, n * 7919) } : { key: Buffer.of(1), rangeEnd: Buffer.of(2) };
    return { kind: "slice", bytes: etcdserverpb.RangeRequest.encode(range).finish() } as const;
  });
  const request = encodeReadRequest({ reads, serializable: true, takesLarge: true });
  return { kind: "read", id: 1, minIndex: 0 as LogIndex, raftTerm: TERM, request };
}

async function main(names: readonly string[]): Promise<void> {
  for (const name of names.length > 0 ? names : Object.keys(LOADS)) await measure(name, LOADS[name]!);
}

if (require.main === module) void main(process.argv.slice(2));
