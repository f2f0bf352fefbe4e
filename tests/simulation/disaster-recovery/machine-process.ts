import { pause } from "@quorate/base";
import {
  markActive,
  withRecoveryIntent,
  storedRecoveryIntent,
  type QueryResponses,
  type RandomIds,
  type DiskState,
  type MemberRecord,
  type HostQuery,
  type Wait,
} from "@quorate/lifecycle";
import { missingRecoveryEntry, recoveryConfirmedAt, precedesRecovery, type Lineage } from "@quorate/lineage";
import type { EntryId, LogIndex } from "@quorate/raft";
import { withinCluster } from "../../../libs/service/src/one-cluster/cluster-link";
import { listMembers } from "../../../services/raft-node/src/responses/results";
import type { PeerAccess } from "../../../services/raft-node/src/healing/query-leader";
import { withLogTime } from "../../../services/raft-node/src/lifecycle/log-times";
import { LOG_START, summarizeOwnData } from "../../../services/raft-node/src/lifecycle/measure-data";
import { resolveNodeOptions } from "../../../services/raft-node/src/lifecycle/node-flags";
import { NodeHost } from "../../../services/raft-node/src/lifecycle/node-host";
import { RivalClusterMonitor } from "../../../services/raft-node/src/lifecycle/rival-cluster-monitor";
import { runLifecycle } from "../../../services/raft-node/src/lifecycle/run-lifecycle";
import { lastLogPosition } from "../../../services/raft-node/src/log/log-end";
import type { ParsedNodeOptions, NodeOptions } from "../../../services/raft-node/src/options";
import type { RaftNode } from "../../../services/raft-node/src/raft-node";
import { Timeline } from "../../../services/raft-node/src/timeline/timeline";
import { TimelineStore } from "../../../services/raft-node/src/timeline/timeline-store";
import { HistoryViolation } from "../../consistency/checkers/violation";
import type { PausableProcess } from "../pausable-process";
import type { SimulatedMember } from "../simulated-member";
import type { Wiring } from "../simulated-member-options";
import type { SimulatedStart } from "../simulated-start";
import type { Environment } from "./environment";
import { Volume } from "./volume";

/** What a process needs of its `Machine`. */
interface Machine {
  readonly name: string;
  readonly world: Environment;
  readonly options: ParsedNodeOptions;
  readonly process: MachineProcess | undefined;
  readonly node: RaftNode | undefined;
  volume: Volume;
  restart(): void;
  afterStep(what: string, details?: object): void;
  continueLog(afterStep: (what: string) => void): Promise<void>;
  createMember(options: NodeOptions): SimulatedMember;
}

/**
 * One process of a raft-node: the real host with a directory in memory, and then the parts that `startNode`
 * puts together.
 */
export class MachineProcess extends NodeHost {
  readonly clock: PausableProcess;
  lineage: Lineage | undefined;
  monitor: RivalClusterMonitor | undefined;
  timeline: Timeline | undefined;
  #peers: PeerAccess | undefined;

  constructor(private readonly machine: Machine) {
    super(machine.options, { logger: machine.world.createLogger(machine.name) });
    this.clock = machine.world.newProcess();
  }

  async run(): Promise<void> {
    const { machine, clock } = this;
    const { world, name } = machine;
    const logger = world.createLogger(name);
    const run = await runLifecycle(this, { clock, logger });
    const options = resolveNodeOptions(this.options, run);
    const { volume } = machine;
    const { lineage } = run;
    const isNew = run.data === "create";
    if (isNew) {
      volume.member = machine.createMember(options);
      volume.record = markActive(volume.record);
    }
    const anchoredAt = world.wallClockAt(volume.member!.anchoredAt);
    if (!isNew) volume.logTimes = withLogTime(volume.logTimes, volume.copy().last, anchoredAt);
    this.lineage = lineage;
    this.#peers = this.#connect(lineage);
    const { position, membership } = volume.state();
    const storedStatus = {
      ...{ revision: position.revision, appliedIndex: position.index as LogIndex, leader: undefined },
      ...{ lastIndex: volume.member!.disks.log.end.index, members: listMembers(membership) },
    };
    const monitor = (this.monitor = new RivalClusterMonitor(
      { ...options, lineage },
      {
        ...{ ...this.#peers, host: this, logger, standbySite: () => undefined },
        status: () => machine.node?.status() ?? storedStatus,
        writes: () => {
          const applied = machine.node?.membership ?? membership;
          return {
            writtenAfter: this.timeline?.newestWrite.earliest ?? 0,
            isUnused: applied.isUnused === true || precedesRecovery(lineage, applied),
            lacksEntry: (entry) => machine.node?.lacks(entry) ?? true,
          };
        },
        release: () => machine.node?.unfence(),
        mayBeReplaced: () =>
          machine.node!.hasStandbys && machine.node!.raftStatus.peers.some(({ active }) => !active),
        restart: () => machine.restart(),
        refused: (text) => world.fail(new HistoryViolation(`${name} ends: ${text}`)),
      },
    ));
    const isFirstStart = precedesRecovery(lineage, membership);
    if (!isNew && !isFirstStart) await monitor.checkVoters();
    const isFresh = isFirstStart && world.now - recoveryConfirmedAt(lineage) < 60_000;
    const awaitsRecovery = missingRecoveryEntry(lineage, volume.member!.disks.log.end) !== undefined;
    if (!isNew && !isFresh && !awaitsRecovery) await monitor.fenceWhileOldClusterRuns();
    if (machine.process !== this) return;
    world.trace(`${name} runs`, lineage);
    volume.member!.start();
    void monitor.run();
    await this[Symbol.asyncDispose]();
    await this.recordRunning(run);
  }

  wire({ log, state, decision }: SimulatedStart, node: () => RaftNode): Wiring {
    const { machine, clock, monitor } = this;
    const { world, volume, name } = machine;
    const lineage = this.lineage!;
    const { clusterId } = lineage;
    const { incarnation } = decision;
    const { position, membership, condition } = state.stateMachine;
    const wallClock = (): number => world.now;
    // The file of the timeline lags as much, so a crash loses the times of the newest writes.
    const save = (): void => void (volume.timeline = { clusterId, events: store.events, spans: store.spans });
    let saveAt = 0;
    const store: TimelineStore = new TimelineStore(incarnation, (isNew) => {
      const waitMs = isNew ? 100 : 3000;
      if (saveAt > clock.now() && saveAt <= clock.now() + waitMs) return;
      saveAt = clock.now() + waitMs;
      clock.setTimer(waitMs, save);
    });
    store.add(volume.timelineFor(clusterId, position.revision));
    const timeline = (this.timeline = new Timeline(
      { ...log.start.identity, name, incarnation, version: "simulated" },
      { ...this.#peers!, position, membership, condition, store, wallClock, raft: () => node().raftStatus },
    ));
    return {
      options: { lineage },
      dependencies: {
        ...{ timeline, wallClock, isFenced: monitor!.isFenced, surroundings: () => monitor!.surroundings },
        repairUntil:
          (missingRecoveryEntry(lineage, lastLogPosition(log.start).at) as EntryId | undefined) ??
          decision.repairTarget?.at,
        failover: {
          randomClusterId: () => world.randomId(),
          record: () => this.record(),
          storeProposals: (proposedFailovers) => this.write({ ...this.record(), proposedFailovers }),
          begin: async (order) => {
            await this.write(withRecoveryIntent(this.record(), order));
            clock.setTimer(300, () => machine.restart());
          },
        },
      },
    };
  }

  override record(): MemberRecord {
    return this.machine.volume.record;
  }

  override hasRecoveryIntent(): Promise<boolean> {
    return Promise.resolve(this.machine.volume.recoveryIntent !== undefined);
  }

  override readDirectory(): DiskState {
    const { record, recoveryIntent: order, anchor, hasQuarantined } = this.machine.volume;
    return {
      ...{
        path: this.dataDirOption,
        record,
        anchor,
        hasQuarantined,
        contents: record.membership.state === "active" ? "member" : "empty",
      },
      unfinished: (storedRecoveryIntent(record) ?? order) && "recovery-in-place",
    };
  }

  override generateRandomValues(): RandomIds {
    const id = this.machine.world.randomId();
    return { directoryId: `d${id}`, memberId: id, clusterId: { renamed: id, separated: id } };
  }

  override query(question: HostQuery): Promise<Partial<QueryResponses>> {
    const { volume, world } = this.machine;
    if (question.about === "log") {
      const { identity, last } = volume.copy();
      return Promise.resolve({ log: { ...identity, cluster: "sim", last, readAt: world.now } });
    }
    if (question.about !== "ownData") return super.query(question);
    const copy = volume.copy(question.fork ?? LOG_START);
    const timeline = volume.timelineFor(copy.identity.clusterId, copy.position.revision);
    const anchoredAt = world.wallClockAt(volume.member!.anchoredAt);
    const times = { anchoredAt, logTimes: volume.logTimes };
    return Promise.resolve({ ownData: summarizeOwnData(copy, question.fork, timeline, times, world.now) });
  }

  override quarantine(): Promise<undefined> {
    this.machine.volume = new Volume(true);
    this.machine.afterStep("sets its data aside");
    return Promise.resolve(undefined);
  }

  override pause({ ms = 200 }: Wait): Promise<void> {
    return pause(ms, this.clock);
  }

  protected override logIn(): Promise<PeerAccess> {
    return Promise.resolve(this.#connect(undefined));
  }

  protected override finishInPlaceRecovery(): Promise<void> {
    return this.machine.continueLog((what) => this.machine.afterStep(what));
  }

  protected override async storeRecord(record: MemberRecord): Promise<void> {
    // A write takes time, and a process that has crashed meanwhile writes nothing.
    await pause(1, this.clock);
    const { machine } = this;
    const changes = Object.entries(record).filter(
      ([key, value]) => value !== Reflect.get(this.record(), key),
    );
    machine.volume.record = record;
    machine.afterStep("writes", Object.fromEntries(changes));
  }

  #connect(clusterIdentity: Lineage | undefined): PeerAccess {
    const { clock } = this;
    const { world, name } = this.machine;
    const transport = clock.wrapTransport(
      world.network.connect(name, withinCluster({ clusterIdentity }, true)),
    );
    return { transport, subjects: world.subjects, clock };
  }
}
