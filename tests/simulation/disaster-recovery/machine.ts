import { randomInteger } from "@quorate/base";
import type { Configuration, MemberId } from "@quorate/raft";
import { withinCluster } from "../../../libs/service/src/one-cluster/cluster-link";
import { applyRecoveryIntent } from "../../../services/raft-node/src/lifecycle/recover-in-place";
import { lastLogPosition } from "../../../services/raft-node/src/log/log-end";
import {
  parseNodeOptions,
  type ParsedNodeOptions,
  type NodeOptions,
} from "../../../services/raft-node/src/options";
import type { RaftNode } from "../../../services/raft-node/src/raft-node";
import { rewriteAnchor } from "../../../services/raft-node/src/startup/force-new-cluster/plan-new-cluster";
import { HistoryViolation } from "../../consistency/checkers/violation";
import { SimulatedMember } from "../simulated-member";
import { Crashed, type Environment } from "./environment";
import { MachineProcess } from "./machine-process";
import { Volume } from "./volume";

const SPEED = { turnMsMax: 4, stallChance: 0, stallMsMax: 0 };
const TOKEN_KEY = "ab".repeat(32);

/**
 * A machine with a raft-node on shared brokers. The first letter of its name is its site: "n" has the voters,
 * and "s" the standbys.
 */
export class Machine {
  readonly options: ParsedNodeOptions;
  volume = new Volume();
  process: MachineProcess | undefined;
  /** The process crashes after this many more changes of its directory. */
  stepsLeft = Infinity;
  isLost = false;

  constructor(
    readonly name: string,
    readonly world: Environment,
  ) {
    const role = name[0] === "s" ? ["--join", "--standby"] : ["--initial-cluster", "n1,n2,n3"];
    const site = world.hasSites ? ["--site", name[0]!, "--auto-heal"] : [];
    this.options = parseNodeOptions(
      ["--name", name, "--cluster", "sim", "--data-dir", this.directory, ...role, ...site],
      {},
    );
  }

  /** No such directory exists, so the product finds no files there. */
  get directory(): string {
    return `/simulated/${this.name}`;
  }

  get node(): RaftNode | undefined {
    return this.volume.member?.node;
  }

  start(): void {
    if (this.isLost || this.process !== undefined) return;
    const process = new MachineProcess(this);
    this.process = process;
    process.run().catch((error: unknown) => {
      if (this.process === process) this.world.fail(error);
    });
  }

  crash(powerLoss = true): void {
    if (this.process === undefined) return;
    this.world.trace(`${this.name} ends`);
    this.process.clock.kill();
    this.process = undefined;
    this.world.network.crash(this.name);
    if (this.node !== undefined) this.volume.member!.crash(powerLoss);
  }

  /** Simulates a process that restarts itself. */
  restart(): void {
    this.crash(false);
    const process = new MachineProcess(this);
    this.process = process;
    process.clock.setTimer(randomInteger(this.world.prng, 100, 600), () => {
      this.process = undefined;
      this.start();
    });
  }

  /**
   * Called after each durable change.
   *
   * @throws {Crashed}
   */
  afterStep(what: string, details?: object): void {
    this.world.trace(`${this.name} ${what}`, details);
    this.stepsLeft -= 1;
    if (this.stepsLeft !== 0) return;
    this.crash();
    throw new Crashed();
  }

  /**
   * Runs the real promotion on the log of the stopped member.
   *
   * @param afterStep Is called after each durable change. It throws to crash the process that does the
   *   promotion.
   */
  async continueLog(afterStep: (what: string) => void): Promise<void> {
    const { volume, world } = this;
    const member = volume.member!;
    const log = member.disks.openLog(undefined);
    try {
      const outcome = await applyRecoveryIntent(
        log,
        {
          read: () => volume.record,
          write: (record) => {
            volume.record = record;
            return Promise.resolve(afterStep("writes the record of its recovery"));
          },
        },
        {
          readIntent: () => volume.recoveryIntent,
          removeIntent: () => {
            volume.recoveryIntent = undefined;
            afterStep("removes the order");
          },
          corruption: () => undefined,
          logEnd: (start) => ({
            ...start.identity,
            cluster: "sim",
            last: lastLogPosition(start).at,
            readAt: world.now,
          }),
          reanchor: (_, identity, hardState) => {
            member.continueIn(identity.clusterId);
            afterStep("continues its log");
            using anchor = member.disks.openAnchor();
            rewriteAnchor(anchor, log, identity, hardState);
            afterStep("rewrites its anchor");
          },
        },
        TOKEN_KEY,
      );
      if (outcome?.obstacle !== undefined) world.trace(`${this.name} drops its order: ${outcome.obstacle}`);
    } finally {
      member.disks.settle();
    }
  }

  createMember({ memberId, clusterId, initialCluster }: NodeOptions): SimulatedMember {
    const { name, world } = this;
    const incoming: MemberId[] = initialCluster.map(({ id }) => id).sort((a, b) => (a < b ? -1 : 1));
    const configuration: Configuration = { incoming, outgoing: [], learners: [] };
    const { site, standby: isStandby, autoHeal } = this.options;
    const member = new SimulatedMember(
      {
        ...{ name, memberId, clusterId, configuration, logSpeed: SPEED, applySpeed: SPEED },
        ...{ cacheBytesMax: 100_000, autoCompaction: undefined, mixesBuilds: false, strictAnchor: false },
        ...{
          logKeepEntries: world.logKeepEntries,
          logKeepBytesMax: 1024 * 1024,
          snapshotChunkBytes: 100_000,
        },
        quota: { quotaBytes: Infinity, alarmClearing: "auto" },
        background: { rowsPerStep: 10_000, stepPauseMs: 10 },
        placement: { site, isStandby, leaderPriority: 1 },
        ...(autoHeal && { healing: { spareAfterMs: 600_000, replacementsPerHourMax: 100 } }),
        directLink: () => withinCluster({ clusterIdentity: this.process!.lineage }, true),
        wire: (...args) => this.process!.wire(...args),
      },
      {
        ...{ time: world.time, prng: world.prng, network: world.network, subjects: world.subjects },
        applied: () => undefined,
        spaceAlarm: () => undefined,
        corrupt: (_, why) => world.fail(new HistoryViolation(`${name} differs: ${why}`)),
      },
    );
    member.disks.openLog(clusterId);
    member.disks.settle();
    return member;
  }
}
