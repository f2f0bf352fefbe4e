import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { utf8 } from "@quorate/base";
import { NO_LEASE, type RangeRequest, type Revision } from "@quorate/mvcc";
import { STATE_COLUMNS, StateMachine, type Command, type StateColumn } from "@quorate/state-machine";
import { RocksKeyValueStore } from "@quorate/storage-rocksdb";

/**
 * Measures how long the applier needs for a put, and how many bytes the engine writes to disk for it, by size
 * of the value: first 1000 keys that are updated again and again, then new keys. At the end it reads ranges
 * of 100 keys. Run the compiled file with node. The number of puts is an argument.
 */
const VALUE_BYTES = [256, 1000, 2048, 10_000];
const ROUNDS = 3;
const PUTS_PER_BATCH = 32;
const KEYS = 1000;
const RANGES = 200;
const KEYS_PER_RANGE = 100;

/** Of one key. */
interface Cost {
  readonly microseconds: number;
  readonly writtenBytes: number;
}

async function main(puts: number): Promise<void> {
  console.log("value: µs, and bytes written to disk, for an update, a new key, a key in a range");
  for (const valueBytes of VALUE_BYTES) {
    const rounds: Cost[][] = [];
    for (let round = 0; round < ROUNDS; round += 1) rounds.push(await costsOf(valueBytes, puts));
    const medians = [0, 1, 2].map((kind) => medianOf(rounds.map((round) => round[kind]!)));
    const text = medians.map(
      ({ microseconds, writtenBytes }) => `${microseconds.toFixed(1)} µs ${Math.round(writtenBytes)}`,
    );
    console.log(`${valueBytes} bytes: ${text.join(", ")}`);
  }
}

function medianOf(costs: readonly Cost[]): Cost {
  return costs.toSorted((a, b) => a.microseconds - b.microseconds)[Math.floor(costs.length / 2)]!;
}

async function costsOf(valueBytes: number, puts: number): Promise<Cost[]> {
  const directory = mkdtempSync(join(tmpdir(), "quorate-put-bench-"));
  try {
    await using store = await RocksKeyValueStore.open<StateColumn>({
      directory,
      columns: STATE_COLUMNS,
      smallColumns: ["lease", "meta"],
      createIfMissing: true,
    });
    const stateMachine = new StateMachine({}, { view: store });
    const batch = store.batch();
    const load = (keyOf: (put: number) => string): void => {
      for (let at = 0; at < puts; at += PUTS_PER_BATCH) {
        const commands = Array.from({ length: PUTS_PER_BATCH }, (_none, n) =>
          put(keyOf(at + n), valueBytes, at + n),
        );
        stateMachine.apply([{ index: stateMachine.position.index + 1, term: 1, commands }], batch);
        batch.write({ sync: false });
      }
    };
    return [
      costOf(puts, () => load(updatedKey)),
      costOf(puts, () => load((n) => `new/${(n * 7919) % 1_000_003}`)),
      costOf(RANGES * KEYS_PER_RANGE, () => {
        for (let at = 0; at < RANGES; at += 1) readRange(stateMachine, at * KEYS_PER_RANGE);
      }),
    ];
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function costOf(keys: number, work: () => void): Cost {
  const before = writtenBytes();
  const started = process.threadCpuUsage();
  work();
  const { user, system } = process.threadCpuUsage(started);
  return { microseconds: (user + system) / keys, writtenBytes: (writtenBytes() - before) / keys };
}

/** Bytes that this process has written to disk so far. */
function writtenBytes(): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync("/proc/self/io", "utf8"))![1]);
}

function updatedKey(n: number): string {
  return `updated/${String(n % KEYS).padStart(4, "0")}`;
}

/** Random bytes, because the engine compresses others. */
const RANDOM = Uint8Array.from({ length: 1 << 20 }, () => Math.floor(Math.random() * 256));

function put(key: string, valueBytes: number, n: number): Command {
  const from = (n * 997) % (RANDOM.length - valueBytes);
  const request = { prevKv: false, ignoreValue: false, ignoreLease: false, lease: NO_LEASE };
  return {
    kind: "put",
    request: { ...request, key: utf8(key), value: RANDOM.subarray(from, from + valueBytes) },
  };
}

function readRange(stateMachine: StateMachine, from: number): void {
  const none = 0 as Revision;
  const request: RangeRequest = {
    key: utf8(updatedKey(from)),
    rangeEnd: utf8("updated0"),
    limit: KEYS_PER_RANGE,
    revision: none,
    sortOrder: "none",
    sortTarget: "key",
    serializable: true,
    keysOnly: false,
    countOnly: false,
    minModRevision: none,
    maxModRevision: none,
    minCreateRevision: none,
    maxCreateRevision: none,
  };
  const outcome = stateMachine.read({ kind: "page", request });
  if (!outcome.ok || outcome.kind !== "range" || outcome.response.kvs.length !== KEYS_PER_RANGE)
    throw new Error("The range was not read");
}

if (require.main === module) void main(Number(process.argv[2] ?? 20_000));
