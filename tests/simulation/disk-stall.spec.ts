import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { MemoryNetwork } from "../../libs/transport/testing/memory-network";
import { Subjects } from "@quorate/wire";
import { isOk, mayChange } from "../consistency/checkers/history";
import { SimulatedClient } from "./simulated-client";
import { SimulatedGateway } from "./simulated-gateway";
import { SimulatedMember } from "./simulated-member";

const IDS = [1n, 2n, 3n].map((id) => id as MemberId);
/** A tick is a tenth of this. */
const ELECTION_TIMEOUT_MS = 1000;

// Goal: the cluster keeps serving when the leader's disk hangs. Method: three members on simulated disks,
// some of which start to need minutes for a sync, while a client keeps writing.
class DiskStallScenario {
  readonly #time = new VirtualTime();
  readonly #members: readonly SimulatedMember[];
  readonly #client: SimulatedClient;
  readonly #stalled = new Set<string>();

  constructor(seed: number) {
    const time = this.#time;
    const prng = seededPrng(seed);
    const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng });
    const subjects = new Subjects(parseClusterName("sim"));
    const configuration = { incoming: IDS, outgoing: [], learners: [] };
    const stalled = this.#stalled;
    const logSpeedOf = (name: string) => ({
      turnMsMax: 2,
      get stallChance() {
        return stalled.has(name) ? 1 : 0;
      },
      stallMsMax: 10 * 60_000,
    });
    this.#members = IDS.map((memberId, index) => {
      const name = `n${index + 1}`;
      return new SimulatedMember(
        {
          name,
          memberId,
          clusterId: 0xc1n,
          configuration,
          logSpeed: logSpeedOf(name),
          applySpeed: { turnMsMax: 2, stallChance: 0, stallMsMax: 0 },
          cacheBytesMax: 1024 * 1024,
          autoCompaction: undefined,
          logKeepEntries: 5000,
          logKeepBytesMax: 1024 * 1024,
          snapshotChunkBytes: 512 * 1024,
          quota: { quotaBytes: Infinity, alarmClearing: "auto" },
          mixesBuilds: false,
          strictAnchor: false,
        },
        {
          time,
          prng,
          network,
          subjects,
          applied: () => undefined,
          spaceAlarm: () => undefined,
          corrupt: () => undefined,
        },
      );
    });
    const gateway = new SimulatedGateway(
      { id: 1n, timeoutMs: 3000 },
      { time, subjects, transport: network.connect("g1") },
    );
    this.#client = new SimulatedClient(
      { number: 1, keys: ["a"], thinkMsMax: 20, mix: "register" },
      { time, prng, gateway },
    );
    for (const member of this.#members) member.start();
    this.#client.start();
  }

  run(durationMs: number): void {
    this.#time.advance(durationMs);
  }

  /** The leader that the other members follow. */
  get leader(): MemberId {
    const votes = this.#members.map((member) => member.node!.status().leader);
    return votes.find((vote, index) => vote !== undefined && votes.indexOf(vote) !== index)!;
  }

  stall(...ids: readonly MemberId[]): void {
    for (const { id, name } of this.#members) if (ids.includes(id)) this.#stalled.add(name);
  }

  /** The number of acknowledged writes so far. */
  get written(): number {
    return this.#client.operations.filter((operation) => mayChange(operation.request) && isOk(operation))
      .length;
  }
}

describe("a leader whose disk hangs", () => {
  it.each([1, 2, 3])(
    "transfers the leadership to a member with a working disk, and writes continue (seed %i)",
    (seed) => {
      const scenario = new DiskStallScenario(seed);
      scenario.run(10 * ELECTION_TIMEOUT_MS);
      const before = scenario.leader;
      expect(scenario.written).toBeGreaterThan(10);

      scenario.stall(before);
      scenario.run(3 * ELECTION_TIMEOUT_MS);
      expect(scenario.leader).not.toBe(before);
      const written = scenario.written;
      scenario.run(5 * ELECTION_TIMEOUT_MS);
      expect(scenario.written).toBeGreaterThan(written + 10);
    },
  );

  it.each([1])("stays the leader if no other disk is better (seed %i)", (seed) => {
    const scenario = new DiskStallScenario(seed);
    scenario.run(10 * ELECTION_TIMEOUT_MS);
    const before = scenario.leader;
    scenario.stall(...IDS);
    scenario.run(10 * ELECTION_TIMEOUT_MS);
    expect(scenario.leader).toBe(before);
  });
});
