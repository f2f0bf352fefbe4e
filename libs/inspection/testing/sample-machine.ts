import type { MemberState, StatusReports } from "../src/overview";

type Machine = StatusReports["machine"];

/** Returns the machine status report of a healthy member. */
export function sampleMachine(overrides: Partial<Machine> = {}): Machine {
  return {
    process: { host: "north", pid: 1, version: "1", startedAt: 0 },
    time: 0,
    memoryBytes: 1,
    space: { compaction: "off", keptBytes: 0 },
    settings: {},
    dataDir: "/data",
    peerUrls: [],
    unreached: [],
    roundTripsMs: {},
    lastEntry: { term: 1, index: 1 },
    histories: [],
    credentials: [],
    spares: [],
    standbys: {},
    absences: {},
    sites: {},
    silentMs: {},
    ...overrides,
  };
}

/** Returns the status of a healthy member, with these changes to its machine status. */
export function sampleState(overrides: Partial<Machine> = {}): MemberState {
  const store = { clusterVersion: 12, revision: 1, lagEntries: 0, usedBytes: 0, quotaBytes: 0 };
  return { version: "1", ...store, machine: sampleMachine(overrides) };
}
