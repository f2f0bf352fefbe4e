import { utf8 } from "@quorate/base";
import { NO_LEASE } from "@quorate/mvcc";
import { StateMachine } from "../src/state-machine";
import type { CommittedEntry } from "../src/types";
import { setQuota } from "../testing/quota-commands";
import type { StateBatch, StateView } from "../src/columns";

/*
 * Measures an update in the state machine alone, with a store that costs nothing. Run the compiled file with node. The target for a
 * member is 10
 * microseconds per update in batches of 100, with engine and disk. The state machine may take half of it.
 */
const KEYS = 10_000;
const BATCH = 100;
const BATCHES = 2_000;

const rows = new Map<string, Uint8Array>();
const nameOf = (key: Uint8Array): string => Buffer.from(key).toString("latin1");
const nothing = { next: () => undefined, seek: () => undefined, [Symbol.dispose]: () => undefined };
const view: StateView = {
  get: (column, key) => (column === "latest" ? rows.get(nameOf(key)) : undefined),
  getMany: (_column, keys) => keys.map((key) => rows.get(nameOf(key))),
  scan: () => nothing,
};
const batch: StateBatch = {
  put: (column, key, value) => void (column === "latest" && rows.set(nameOf(key), value)),
  del: () => undefined,
};

function entry(index: number): CommittedEntry {
  const commands = Array.from({ length: BATCH }, (_none, n) => ({
    kind: "put" as const,
    request: {
      key: utf8(`/registry/pods/${(index * BATCH + n) % KEYS}/pod`),
      value: new Uint8Array(256),
      lease: NO_LEASE,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    },
  }));
  return { index, term: 1, commands };
}

/** Prefixes with a quota, by what they are to the keys. */
const QUOTAS: Readonly<Record<string, readonly string[]>> = {
  "without quotas": [],
  "beside 10,000 quotas": Array.from({ length: KEYS }, (_none, n) => `/registry/pods/${n}/other`),
  "all under one quota": ["/registry/"],
  "each under its own of 10,000 quotas": Array.from({ length: KEYS }, (_none, n) => `/registry/pods/${n}/`),
};

function measure(what: string, prefixes: readonly string[]): void {
  rows.clear();
  const machine = new StateMachine({}, { view });
  const commands = prefixes.map((prefix) => setQuota(prefix, { bytes: 2 ** 40 }));
  machine.apply([{ index: 1, term: 1, commands }], batch);
  let microseconds = 0; // of processor time, so that other processes don't matter
  for (let index = 2; index <= BATCHES; index += 1) {
    const next = entry(index);
    const start = process.cpuUsage();
    machine.apply([next], batch);
    const { user, system } = process.cpuUsage(start);
    if (index > BATCHES / 2) microseconds += user + system;
  }
  const each = (microseconds * 1000) / (BATCH * (BATCHES / 2));
  process.stdout.write(
    `${Math.round(each)} ns for an update of 256 bytes, in batches of ${BATCH}, ${what}\n`,
  );
}

if (require.main === module) for (const [what, prefixes] of Object.entries(QUOTAS)) measure(what, prefixes);
