import {
  ACTIVE_RECORD,
  recordAfterRecovery,
  describeWait,
  findIntentObstacle,
  markActive,
  NO_RECORD,
  RECOVERY_OBSTACLE_TEXTS,
  storedRecoveryIntent,
  withoutRecoveryIntent,
  type QueryResponses,
  type RandomIds,
  type Flags,
  type DiskState,
  type MemberList,
  type MemberRecord,
  type BrokerNetwork,
  type QuarantinedPart,
  type HostQuery,
  type Step,
  type TakeoverOutcome,
  type UnfinishedWork,
  type Wait,
  type WaitDescription,
} from "@quorate/lifecycle";
import { compareLogEnds, isSameCluster } from "@quorate/lineage";
import { roleIn } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import { isLearner } from "@quorate/state-machine";
import { runHistoryFromReports } from "../../../services/raft-node/src/healing/query-leader";
import { hasRunByMember } from "../../../services/raft-node/src/healing/heal-rules";
import type { LifecycleHost } from "../../../services/raft-node/src/lifecycle/run-lifecycle";
import { withDataQuarantined } from "./copies";
import { lastAppliedEntry, endOf, lastEntry, storeRecord } from "./data";
import { CLUSTER } from "./flags";
import { lacksEntry, type Node, type NodeMachine } from "./node";
import { checkRecordFiles } from "./record-files";
import { checkFirstStart, checkBootstrap, checkYieldLosesNothing, checkQuarantine } from "./rules";
import { applyInPlaceRecovery } from "./apply-in-place-recovery";
import { check } from "./violation";

/** The machine of a starting member. */
export interface HostMachine extends NodeMachine {
  wait: WaitDescription | undefined;
  readonly backupListing: QueryResponses["backups"];
  readonly initialBackup: QueryResponses["initialBackup"];
  serverInfos(urls: readonly string[]): QueryResponses["serverInfos"];
  callers(): QueryResponses["callers"];
  queryInitialMembers(initialMembers: Flags["initialMembers"]): QueryResponses["initialMembers"];
}

/** Ends `runLifecycle` in the middle, as a kill does. */
export class Killed extends Error {}

/** A start that takes more steps than this without a wait is in an endless loop. */
const STEPS_MAX = 100;
const ONLY_FOR_MEMBERS: readonly HostQuery["about"][] = ["serverInfos", "callers", "members"];

/** The disk and the network of one starting process, for the real executor. */
export class StartHost implements LifecycleHost {
  network: BrokerNetwork | undefined;
  /**
   * When the process connected its broker. A broker that was connected in this tick has no incoming
   * connections yet.
   */
  connectedAt: number | undefined;
  /** The id of the initial member as which this process responds, once it has queried the others. */
  initialMemberId: bigint | undefined;
  /** It listens for calls at its peer URL, although it has no broker yet. */
  isListening = false;
  /** The process is killed after this many more changes. */
  changesLeft = Infinity;
  /** The machines whose members this process has received notices from. */
  readonly seenMachines = new Set<NodeMachine>();
  /** The peer URLs that its broker has been told to dial since its start, while the member was cautious. */
  readonly dialedUrls = new Set<string>();
  /** The result of its last listing of the backup target. */
  backups: QueryResponses["backups"] | undefined;
  initialBackup: QueryResponses["initialBackup"] | undefined;
  /** Goes on after a wait. */
  resume: (() => void) | undefined;
  /** The last leader that was asked for admission. */
  #admittingLeader: Node | undefined;
  #disk;
  #steps = 0;

  /** @param paused Called when the process waits for time to pass. */
  constructor(
    private readonly machine: HostMachine,
    private readonly paused: () => void,
  ) {
    this.#disk = machine.disk;
  }

  flags(): Flags {
    const { flags, world } = this.machine;
    // Nobody can call before the first cluster. Without that wait, more of the accidents meet a cluster that
    // runs.
    return world.origins.length === 0 && flags.initialMembers.length > 1
      ? { ...flags, incomingWaitMs: 0 }
      : flags;
  }

  readDirectory(): DiskState {
    const { disk, name: path } = this.machine;
    this.#steps += 1;
    check(this.#steps < STEPS_MAX, () => `${path} decides without end`);
    let unfinished: UnfinishedWork | undefined;
    if (disk.stagedRestore) unfinished = "recovery-by-restore";
    else if (storedRecoveryIntent(disk.record) ?? disk.inPlaceIntent) unfinished = "recovery-in-place";
    else if (disk !== this.#disk) unfinished = "settling";
    const { record, corruption, hasQuarantined, data } = disk;
    const etcd = disk.etcd?.member;
    return {
      path,
      unfinished,
      record,
      corruption,
      hasQuarantined,
      etcd,
      anchor: data && { memberId: data.memberId, clusterId: data.clusterId },
      contents: data ? "member" : "empty",
    };
  }

  generateRandomValues(): RandomIds {
    const id = this.machine.world.nextId();
    return { directoryId: `d${id}`, memberId: id, clusterId: { renamed: 2n * id, separated: 2n * id + 1n } };
  }

  query(question: HostQuery): Promise<Partial<QueryResponses>> {
    return Promise.resolve(this.#respond(question));
  }

  finish(work: UnfinishedWork): Promise<void> {
    if (work === "initial-backup") return this.#restoreInitialBackup();
    if (work === "recovery-in-place") return this.#finishInPlaceRecovery();
    if (work === "recovery-by-restore") this.machine.disk = this.machine.disk.stagedRestore!;
    this.#disconnect();
    return this.#afterChange(`finishes ${work}`);
  }

  connect(network: BrokerNetwork): Promise<void> {
    this.#disconnect();
    this.network = network;
    this.connectedAt = this.machine.world.now;
    return this.#afterChange(`connects to ${network.brokerCluster}`);
  }

  /** @param formerId See `storeRecord`. */
  async write(record: MemberRecord, formerId?: bigint): Promise<void> {
    const { disk, world } = this.machine;
    await checkRecordFiles(record, world.isSeparateNode);
    const isRetiring = record.retirement.state === "replaced" && disk.record.retirement.state === "none";
    const isFollowing =
      storedRecoveryIntent(record)?.isSource === false && disk.record.recovery.state !== "applying";
    if (isRetiring || isFollowing) checkYieldLosesNothing(this.machine, record);
    if (record.agreement !== disk.record.agreement)
      checkBootstrap(this.machine, record, [...this.seenMachines]);
    storeRecord(disk, record, formerId);
    await this.#afterChange("writes", record);
  }

  async quarantine(part: QuarantinedPart): Promise<undefined> {
    const { machine } = this;
    const { identity, addresses, etcdRestore, cancellation } = machine.disk.record;
    if (part === "state") machine.disk.corruption = undefined;
    else {
      checkQuarantine(machine, this.#admittingLeader!, part === "member");
      // `member.json` and `recovered.json` lie beside the data. A raft-node has neither.
      const { isSeparateNode } = machine.world;
      const record = isSeparateNode
        ? NO_RECORD
        : {
            ...NO_RECORD,
            addresses: { rejoin: addresses.rejoin },
            etcdRestore: { revivedClusterId: etcdRestore.revivedClusterId },
            cancellation: cancellation.state === "cancelled" ? cancellation : NO_RECORD.cancellation,
            identity: part === "data" ? identity : undefined,
          };
      const quarantined = withDataQuarantined(machine.disk);
      machine.disk.record = record;
      machine.disk.quarantined = quarantined;
      machine.disk.data = undefined;
      machine.disk.corruption = undefined;
      machine.disk.inPlaceIntent = undefined;
      machine.disk.hasQuarantined = isSeparateNode || part === "data";
    }
    if (part === "member") this.#disconnect();
    await this.#afterChange(`sets its ${part} aside`);
  }

  /** The choice of the source has specs of its own. Here it only needs a majority of the restored members. */
  async takeOver({ identity }: Extract<Step, { kind: "take-over" }>): Promise<TakeoverOutcome> {
    const { machine } = this;
    const { disk, world } = machine;
    const { data, mark } = disk.etcd!;
    const isOfRestore = (other: NodeMachine): boolean =>
      (other.disk.etcd?.data ?? other.disk.data)?.origin === data.origin;
    const others = (): number => world.network.linked(machine).filter(isOfRestore).length;
    while (
      identity.forced === undefined &&
      (1 + others()) * 2 <= lastAppliedEntry(data).membership.members.length
    )
      await this.#waitFor({ text: "waiting for a takeover", remedy: { kind: "restore-majority" } });
    const lineage = { clusterId: data.clusterId, mark, ancestors: [] };
    Object.assign(disk, {
      etcd: undefined,
      data: { ...data },
      record: { ...ACTIVE_RECORD, identity, lineage },
    });
    await this.#afterChange("takes over");
    return { kind: "done" };
  }

  pause({ reason }: Wait): Promise<void> {
    return this.#waitFor(reason && describeWait(reason));
  }

  #waitFor(wait: WaitDescription | undefined): Promise<void> {
    this.machine.wait = wait;
    this.#steps = 0;
    return new Promise((resolve) => {
      this.resume = resolve;
      this.paused();
    });
  }

  /** Takes the steps of `recoverInPlace`, and may be killed after each. */
  async #finishInPlaceRecovery(): Promise<void> {
    const { disk } = this.machine;
    const stored = storedRecoveryIntent(disk.record);
    const intent = stored ?? disk.inPlaceIntent!;
    this.#disconnect();
    const obstacle = findIntentObstacle(
      intent,
      disk,
      disk.data === undefined ? "unreadable" : this.#logEnd(),
    );
    if (obstacle === undefined) {
      const formerId = disk.data!.clusterId;
      applyInPlaceRecovery(this.machine, intent);
      await this.#afterChange("continues its log");
      await this.write(recordAfterRecovery(disk.record, intent), formerId);
    }
    if (stored === undefined) disk.inPlaceIntent = undefined;
    else storeRecord(disk, withoutRecoveryIntent(disk.record));
    await this.#afterChange(
      obstacle === undefined ? "ends its recovery" : `drops its order: ${RECOVERY_OBSTACLE_TEXTS[obstacle]}`,
    );
  }

  #logEnd(): QueryResponses["log"] {
    const { disk, world } = this.machine;
    const data = disk.data!;
    return {
      ...{ memberId: data.memberId, clusterId: data.clusterId, last: endOf(data), readAt: world.now },
      cluster: disk.record.identity?.cluster ?? CLUSTER,
    };
  }

  /** Like the real one, it removes the record before the restored directory takes its place. */
  async #restoreInitialBackup(): Promise<void> {
    const { disk, world, flags } = this.machine;
    const { name, cluster, seedPeerUrls: peers } = flags;
    const { record } = disk;
    check(disk.data === undefined, () => `${name} restores a backup over its data`);
    const memberId = flags.initialMembers.find((initialMember) => initialMember.name === name)!
      .id as MemberId;
    const clusterId = record.agreement!.clusterId << 8n;
    const lineage = { clusterId, mark: 1, ancestors: [] };
    checkFirstStart(this.machine, memberId, lineage);
    disk.record = NO_RECORD;
    await this.#afterChange("makes room for the backup");
    const identity = { name, memberId, clusterId, cluster, peers, origin: "founder", hasRun: true } as const;
    disk.record = markActive({ ...record, identity, lineage });
    disk.data = {
      memberId,
      clusterId,
      ...world.bootstrapData(lineage, flags),
      commit: 1,
      term: 1,
      starts: 0,
    };
    await this.#afterChange("restores the initial backup");
  }

  #respond(question: HostQuery): Partial<QueryResponses> {
    const { machine } = this;
    check(
      !machine.world.isSeparateNode || !ONLY_FOR_MEMBERS.includes(question.about),
      () => `the raft-node ${machine.name} asks for ${question.about}`,
    );
    switch (question.about) {
      case "serverInfos":
        this.isListening ||= question.purpose === "join";
        return { serverInfos: machine.serverInfos(question.urls) };
      case "callers":
        return { callers: machine.callers(), sideReports: machine.sideReports() };
      case "initialMembers":
        this.initialMemberId = question.self;
        return {
          initialMembers: machine.queryInitialMembers(
            machine.flags.initialMembers.filter(({ id }) => id !== question.self),
          ),
        };
      case "notices":
        for (const node of machine.linkedNodes()) this.seenMachines.add(node.machine);
        return { notices: machine.linkedNodes().map(({ notice }) => notice) };
      case "members": {
        const nodeWithLeader = machine.linkedNodes().find(({ leader }) => leader?.isLeader);
        return {
          members: nodeWithLeader === undefined ? "unconfirmed" : toMemberList(nodeWithLeader.leader!),
        };
      }
      case "reports":
        return {
          reports: machine
            .linkedNodes()
            .map((node) => ({ ...toMemberList(node), memberId: node.id, appliedIndex: node.data.commit })),
        };
      case "runHistory": {
        const queried = machine
          .linkedNodes()
          .filter(({ lineage }) => isSameCluster(lineage, question.clusterIdentity));
        return {
          runHistory: runHistoryFromReports(
            question.self,
            queried.map(({ membership, machine: { disk } }) => ({
              hasRun: hasRunByMember(membership),
              founders: [...(disk.record.agreement?.directories.keys() ?? [])],
            })),
          ),
        };
      }
      case "dryRun":
      case "admission": {
        const { about, leader, request } = question;
        this.#admittingLeader = machine
          .linkedNodes()
          .find(({ id, isLeader: leads }) => id === leader.sender && leads);
        const verdict = this.#admittingLeader?.judge(machine, request, about === "dryRun") ?? NO_RESPONSE;
        return about === "dryRun"
          ? { dryRun: verdict }
          : { admission: { ...verdict, requestedId: request.id } };
      }
      case "ownData":
        return { ownData: this.#measure(question) };
      case "log":
        return { log: this.#logEnd() };
      case "storedPeerUrls": {
        const { data } = machine.disk;
        const members = data === undefined ? [] : lastAppliedEntry(data).membership.members;
        return { storedPeerUrls: members.find(({ id }) => id === question.self)?.peerUrls ?? [] };
      }
      case "voters": {
        const { members, configuration } = lastAppliedEntry(machine.disk.data!).membership;
        const voters = members.filter(({ id }) => configuration.incoming.includes(id));
        return { voters: voters.map(({ name, peerUrls }) => ({ name, peerUrls })) };
      }
      case "backups": {
        const { backupListing: target, world } = machine;
        this.backups = target.kind === "listed" ? { ...target, listedAt: world.now } : target;
        return { backups: this.backups };
      }
      case "initialBackup":
        return { initialBackup: (this.initialBackup = machine.initialBackup) };
      case "diskSpace":
        return { diskSpace: { problem: undefined } };
    }
  }

  #measure({ fromIndex, fork }: Extract<HostQuery, { about: "ownData" }>): QueryResponses["ownData"] {
    const { data, corruption } = this.machine.disk;
    if (data === undefined || corruption !== undefined) return "unreadable";
    const isInLog = fromIndex !== undefined && fromIndex > (data.compacted ?? 0);
    const { membership, wroteAt } = lastEntry(data);
    const hasWritten = data.log.some(
      ({ term, writes }, index) =>
        writes !== (data.log[index - 1]?.writes ?? writes) &&
        (!fork || compareLogEnds({ term, index: index + 1 }, fork) > 0),
    );
    return {
      ...{ fork, lacksFork: fork && lacksEntry(data, fork), lastWriteAt: hasWritten ? wroteAt : undefined },
      isUnused: membership.isUnused === true || membership.clusterId !== data.clusterId,
      last: endOf(data),
      committed: { term: lastAppliedEntry(data).term, index: data.commit },
      revision: lastEntry(data).revision,
      fromRevision: isInLog ? (data.log[fromIndex - 2]?.revision ?? 0) + 1 : undefined,
      lastSawLeaderAt: data.ledAt,
      isLearner: [lastAppliedEntry(data), lastEntry(data)].every(({ membership }) =>
        isLearner(membership, data.memberId),
      ),
    };
  }

  #disconnect(): void {
    this.network = undefined;
    this.initialMemberId = undefined;
    this.isListening = false;
    this.#disk = this.machine.disk;
  }

  #afterChange(text: string, details?: object): Promise<void> {
    const { world, name } = this.machine;
    world.recordEvent(`${name} ${text}`, details);
    world.network.invalidateCaches();
    this.changesLeft -= 1;
    return this.changesLeft > 0 ? Promise.resolve() : Promise.reject(new Killed());
  }
}

const NO_RESPONSE = { kind: "wait", why: "the leader doesn't answer" } as const;

function toMemberList({ data, membership: { members, configuration } }: Node): MemberList {
  return {
    clusterId: data.clusterId,
    members: members.map((member) => ({ ...member, role: roleIn(configuration, member.id) })),
  };
}
