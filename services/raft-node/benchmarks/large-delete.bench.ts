import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { copyBytes, utf8 } from "@quorate/base";
import { NO_LEASE, type LeaseId } from "@quorate/mvcc";
import {
  STATE_COLUMNS,
  StateMachine,
  type Command,
  type StateBatch,
  type StateColumn,
} from "@quorate/state-machine";
import { RocksKeyValueStore } from "@quorate/storage-rocksdb";

/**
 * Measures how long the applier needs for one request that deletes many keys: a prefix, and the keys of a
 * lease. For comparison it also measures the engine alone with the same rows, and the puts before, so the
 * ratios hold on a slower machine too. At the end it does the same with large values. Run the compiled file
 * with node. The number of keys is an argument.
 */
const BATCH = 1000;
const VALUE = new Uint8Array(100).fill(7);
const LEASE = 7n as LeaseId;
const LARGE_VALUE = new Uint8Array(1 << 20).fill(7);
const LARGE_VALUES = 100;
const DELETE_ALL: Command = {
  kind: "delete-range",
  request: { key: utf8("/registry/"), rangeEnd: utf8("/registry0"), prevKv: false },
};

interface Operation {
  readonly column: StateColumn;
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

async function main(keys: number): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "quorate-delete-bench-"));
  try {
    await measure(directory, keys);
    const time = await deleteOfLargeValues(join(directory, "large"));
    console.log(`${LARGE_VALUES} values of 1 MiB: ${time.toFixed(1)} ms`);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function open(directory: string): Promise<RocksKeyValueStore<StateColumn>> {
  return RocksKeyValueStore.open<StateColumn>({
    directory,
    columns: STATE_COLUMNS,
    smallColumns: ["lease", "meta"],
    createIfMissing: true,
  });
}

async function deleteOfLargeValues(directory: string): Promise<number> {
  await using store = await open(directory);
  const stateMachine = new StateMachine({}, { view: store });
  const batch = store.batch();
  const apply = (command: Command): void => {
    stateMachine.apply([{ index: stateMachine.position.index + 1, term: 1, commands: [command] }], batch);
    batch.write({ sync: false });
  };
  for (let key = 0; key < LARGE_VALUES; key += 1) apply(put(key, NO_LEASE, LARGE_VALUE));
  return timed(() => apply(DELETE_ALL));
}

async function measure(directory: string, keys: number): Promise<void> {
  await using store = await open(join(directory, "state"));
  await using other = await open(join(directory, "engine"));
  const stateMachine = new StateMachine({}, { view: store });
  const write = store.batch();
  const apply = (...commands: readonly Command[]): Operation[] => {
    const operations: Operation[] = [];
    const batch: StateBatch = {
      put: (column, key, value) => {
        operations.push({ column, key: copyBytes(key), value: copyBytes(value) });
        write.put(column, key, value);
      },
      del: (column, key) => {
        operations.push({ column, key: copyBytes(key), value: undefined });
        write.del(column, key);
      },
    };
    stateMachine.apply([{ index: stateMachine.position.index + 1, term: 1, commands }], batch);
    write.write({ sync: false });
    return operations;
  };
  const engine = other.batch();
  const replay = (operations: readonly Operation[]): void => {
    for (const { column, key, value } of operations) {
      if (value === undefined) engine.del(column, key);
      else engine.put(column, key, value);
    }
    engine.write({ sync: false });
  };

  apply({ kind: "lease-grant", request: { id: LEASE, ttlSeconds: 3600 } });
  const deletes: readonly { readonly what: string; readonly lease: LeaseId; readonly command: Command }[] = [
    {
      what: "delete of a prefix",
      lease: NO_LEASE,
      command: DELETE_ALL,
    },
    { what: "end of a lease", lease: LEASE, command: { kind: "lease-revoke", request: { id: LEASE } } },
  ];
  for (const { what, lease, command } of deletes) {
    const puts = timed(() => {
      for (let at = 0; at < keys; at += BATCH) {
        replay(
          apply(...Array.from({ length: Math.min(BATCH, keys - at) }, (_none, n) => put(at + n, lease))),
        );
      }
    });
    let operations: Operation[] = [];
    const whole = timed(() => (operations = apply(command)));
    const alone = timed(() => replay(operations));
    console.log(
      `${what.padEnd(20)} ${keys} keys in ${whole.toFixed(0)} ms, the engine alone ${alone.toFixed(0)} ms ` +
        `(${(whole / alone).toFixed(1)} times); the puts ${puts.toFixed(0)} ms`,
    );
  }
}

/** Returns the processor time of this thread in milliseconds, which a busy machine does not change. */
function timed(work: () => unknown): number {
  const started = process.threadCpuUsage();
  work();
  const { user, system } = process.threadCpuUsage(started);
  return (user + system) / 1000;
}

function put(key: number, lease: LeaseId, value = VALUE): Command {
  const request = { prevKv: false, ignoreValue: false, ignoreLease: false, lease };
  return {
    kind: "put",
    request: { ...request, key: utf8(`/registry/pods/default/pod-${key}`), value },
  };
}

if (require.main === module) void main(Number(process.argv[2] ?? 250_000));
