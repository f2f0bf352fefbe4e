import { randomChance } from "@quorate/base";
import {
  fencedBy,
  lineageOf,
  markRetired,
  buildPeerGossip,
  type AdmissionRequest,
  type Flags,
  type PeerLeaderNotice,
  type OtherCluster,
  type RetirementCause,
  type Review,
  type ReviewInput,
  type SideReport,
  type AdmissionVerdict,
} from "@quorate/lifecycle";
import {
  missingRecoveryEntry,
  isSameCluster,
  precedesRecovery,
  type Lineage,
  type LogEnd,
} from "@quorate/lineage";
import { isVoter } from "@quorate/quorum";
import { isJoint, type EntryId, type MemberId } from "@quorate/raft";
import {
  CLUSTER_VERSION_MAX,
  isPublished,
  type Membership,
  type MembershipChange,
} from "@quorate/state-machine";
import { logLacksEntry } from "../../../libs/raft/src/log/divergence";
import {
  evaluateHealRequest,
  nextHealStep,
  type HealInput,
} from "../../../services/raft-node/src/healing/heal-rules";
import { HealthTracker } from "../../../services/raft-node/src/healing/health-tracker";
import { toApplicant } from "../../../services/raft-node/src/lifecycle/node-host";
import { DEFAULT_LEADER_PRIORITY, type Placement } from "../../../services/raft-node/src/sites/placements";
import { PreferredLeader } from "../../../services/raft-node/src/sites/preferred-leader";
import type { SeedContext } from "./seed-context";
import {
  lastAppliedEntry,
  tryChangeMembership,
  endOf,
  includesWrites,
  lastEntry,
  storeRecord,
  type NodeData,
  type Disk,
} from "./data";
import { MemberWitness } from "./member-witness";
import type { Endpoint, Network } from "./network";
import { check } from "./violation";

/** The machine on which a node runs, as the node and the checks see it. */
export interface NodeMachine extends Endpoint {
  readonly name: string;
  readonly flags: Flags;
  readonly placement: Placement;
  readonly node: Node | undefined;
  readonly otherCluster: OtherCluster | undefined;
  readonly lastReview: Review;
  readonly world: SeedContext & {
    readonly network: Network<NodeMachine>;
    readonly machines: readonly NodeMachine[];
  };
  disk: Disk;
  linkedNodes(): readonly Node[];
  sideReports(): readonly SideReport[];
  end(why?: { readonly kind: "removed" }): void;
  restart(): void;
}

const LIMITS = { lostAfterMs: 2000, stableAfterMs: 2000, spareAfterMs: 6000, replacementsPerHourMax: 1000 };
/** A leader appends entries for this many seconds after it has lost its majority. */
const TICKS_WITHOUT_QUORUM_MAX = 3;
/**
 * A candidate that lacks a voter's committed entry leaves the others this many seconds to elect one of
 * themselves.
 */
const CONTRADICTED_TICKS = 10;

/**
 * A running raft-node. Raft itself is only modelled, in complete rounds of replication and complete
 * elections, because the cluster simulation tests the real one. The rules of healing and of the membership
 * are the product's own code.
 */
export class Node {
  /** The leader from which this node has received a message in the last round. */
  leader: Node | undefined;
  /** Its disk hangs: it answers, but stores nothing. */
  isStalled = false;
  /** True in a split brain, during which the node's Raft stands still. */
  readonly isFenced: boolean;
  readonly witness: MemberWitness | undefined;
  readonly #health = new HealthTracker(2000);
  /**
   * The latest start of each peer. Its node stands for the boot nonce, which tells two starts with one number
   * apart.
   */
  readonly #starts = new Map<MemberId, { readonly starts: number; readonly node: Node }>();
  /**
   * True if, as a candidate, it has learned of a committed entry that it lacks. It then uses no claim of the
   * witness.
   */
  #lacksCommitted = false;
  #ticksWithoutQuorum = 0;
  #contradictedTicks = 0;
  #preferred: PreferredLeader | undefined;

  constructor(
    readonly machine: NodeMachine,
    readonly data: NodeData,
    private readonly startedAs: Lineage,
  ) {
    this.isFenced = fencedBy(machine.disk.record, data.clusterId) !== undefined;
    this.witness = machine.world.hasWitness ? new MemberWitness(this) : undefined;
  }

  get id(): MemberId {
    return this.data.memberId;
  }

  get lineage(): Lineage {
    const { outlived } = lineageOf(this.machine.disk.record, this.data.clusterId);
    return outlived === this.startedAs.outlived ? this.startedAs : { ...this.startedAs, outlived };
  }

  get isUnused(): boolean {
    return this.membership.isUnused === true || precedesRecovery(this.lineage, this.membership);
  }

  lacks(entry: LogEnd): boolean {
    return lacksEntry(this.data, entry);
  }

  get isLeader(): boolean {
    return this.leader === this;
  }

  get membership(): Membership {
    return lastAppliedEntry(this.data).membership;
  }

  /** True if the node has followed a recovery, and lacks its log entry. Raft is in repair mode then. */
  get awaitsRecovery(): boolean {
    return missingRecoveryEntry(this.lineage, endOf(this.data)) !== undefined;
  }

  get notice(): PeerLeaderNotice {
    const { id: sender, lineage, machine, data, leader } = this;
    const { name, lastReview, flags, disk } = machine;
    const writes = { isUnused: this.isUnused } as ReviewInput["writes"];
    const surroundings = buildPeerGossip({ writes, record: disk.record }, lastReview);
    return {
      sender,
      name,
      term: data.term,
      leader: leader?.id,
      lineage,
      peerUrls: flags.peerUrls,
      ...surroundings,
    };
  }

  /** The nodes whose messages this one accepts. */
  peers(): Node[] {
    return this.machine.world.network
      .raftPeers(this.machine)
      .filter((other) => other.id !== this.id && isSameCluster(other.lineage, this.lineage));
  }

  /** The members that would acknowledge a write of this leader now. */
  acknowledging(): Node[] {
    return [this, ...this.#followers()].filter(({ isStalled }) => !isStalled);
  }

  /** Does the handshake with the peers, which may know of a later start of this member, or of its removal. */
  handshake(): void {
    if (this.isFenced) return;
    const peers = this.#raftPeers();
    // A removed member goes on voting while the others haven't applied its removal.
    let isRemoved = peers.length === 0 && this.membership.removed.includes(this.id);
    for (const peer of peers) {
      const own = this.data.origin;
      const other = peer.data.origin;
      check(!own || !other || own === other, () => `${own!.name} takes messages of ${other!.name}`);
      const { starts } = this.data;
      const knownStart = peer.#starts.get(this.id);
      if (knownStart !== undefined && knownStart.starts >= starts && knownStart.node !== this)
        return this.#retire({ state: "rolled-back" });
      if (knownStart?.node !== this) peer.#starts.set(this.id, { starts, node: this });
      // The real `RemovalHandshake` needs a majority of this member's voters. The model believes any one
      // peer, except an unlisted one without a leader: it may be left from before the disks went back in
      // time.
      const isIgnored = this.leader && !peer.leader && this.#member(peer.id) === undefined;
      isRemoved ||= isIgnored !== true && peer.membership.removed.includes(this.id);
    }
    if (isRemoved) this.#leave();
  }

  campaign(): void {
    const { data } = this;
    const { incoming, outgoing } = this.membership.configuration;
    if (
      this.isStalled ||
      this.isFenced ||
      this.awaitsRecovery ||
      ![...incoming, ...outgoing].includes(this.id)
    )
      return;
    const voters = this.#raftPeers().filter(
      (peer) => !peer.leader && !peer.isStalled && !peer.#isAheadOf(data),
    );
    const agreeing = voters.filter((peer) => !peer.#isContradictedBy(data.log));
    if (agreeing.length < voters.length) this.#contradictedTicks += 1;
    const granting = [this, ...(this.#contradictedTicks > CONTRADICTED_TICKS ? voters : agreeing)];
    if (this.witness !== undefined) {
      this.#lacksCommitted ||= this.#raftPeers().some((peer) => peer.#isContradictedBy(data.log));
      if (!this.#lacksCommitted) this.witness.claimAsCandidate(granting);
    }
    if (!this.#isQuorum(granting)) return;
    this.witness?.checkElection(granting);
    this.#lacksCommitted = false;
    const term = this.machine.world.nextTerm();
    const { origin } = data;
    for (const voter of [this, ...voters]) {
      voter.data.term = term;
      origin!.voters.add(voter.id);
    }
    check(
      !origin!.hasRaftGuarantees || includesWrites(lastEntry(data).writes, origin!.acknowledged),
      () => `${this.machine.name} leads without an acknowledged write`,
    );
    this.leader = this;
    this.#ticksWithoutQuorum = 0;
    this.#contradictedTicks = 0;
    this.#health.reset();
    data.log = [...data.log, { ...lastEntry(data), term }];
    this.machine.world.recordEvent(`${this.machine.name} leads ${origin!.name} in term ${term}`);
    this.lead();
  }

  /** One round of replication and of healing. */
  lead(): void {
    const { data } = this;
    const { world } = this.machine;
    const followers = this.#followers();
    if (!this.isStalled) this.witness?.lead(this.acknowledging());
    this.#ticksWithoutQuorum = this.#isQuorum([this, ...followers]) ? 0 : this.#ticksWithoutQuorum + 1;
    const isDeposed = followers.some((peer) => peer.data.term > data.term);
    if (isDeposed || this.#ticksWithoutQuorum > TICKS_WITHOUT_QUORUM_MAX || this.isStalled)
      return void (this.leader = undefined);
    data.ledAt = world.now;
    this.#recordHealth(followers);
    const healingStep = nextHealStep(this.#situation());
    const unpublished = [this, ...followers].find(
      (node) => this.#member(node.id) !== undefined && !isPublished(node.#publication(), this.membership),
    );
    if (isJoint(this.membership.configuration)) this.propose({ kind: "leave-joint" });
    else if (unpublished !== undefined) this.propose(unpublished.#publication());
    else if (healingStep?.kind === "step") this.propose(healingStep.change);
    else this.#maintainWitness();
    // Clients retry the puts that a leader without a majority doesn't answer.
    let puts = this.#ticksWithoutQuorum > 0 ? 3 : Number(randomChance(world.prng, 0.25));
    for (; puts > 0 && world.now >= (data.origin!.usedFrom ?? 0); puts -= 1) {
      const last = lastEntry(data);
      const membership = last.membership.isUnused
        ? { ...last.membership, isUnused: undefined }
        : last.membership;
      const put = { term: data.term, revision: last.revision + 1, writes: last.writes | world.nextWrite() };
      data.log = [...data.log, { ...last, ...put, membership, wroteAt: world.now }];
    }
    if (!this.#isQuorum([this, ...followers.filter((peer) => peer.#follow(this))])) return;
    check(
      !data.origin!.hasRaftGuarantees || includesWrites(lastEntry(data).writes, data.origin!.acknowledged),
      () => `${this.machine.name} commits beside another leader`,
    );
    data.commit = data.log.length;
    data.origin!.acknowledged |= lastEntry(data).writes;
    const staysVoter = isVoter(this.membership.configuration, this.id);
    const successor = staysVoter && world.hasSites ? this.#betterLeader(followers) : undefined;
    if (staysVoter && successor === undefined) return;
    // A leader that has lost its vote, or that hands over, tells the others and steps down.
    for (const peer of followers) if (peer.machine.node === peer) peer.#follow(this);
    this.leader = undefined;
    if (successor === undefined) return;
    for (const peer of followers) peer.leader = undefined;
    successor.campaign();
  }

  #maintainWitness(): void {
    const change = this.witness?.nextChange(this.acknowledging());
    if (change !== undefined) this.propose(change);
  }

  #betterLeader(followers: readonly Node[]): Node | undefined {
    const { placement, world } = this.machine;
    const voters = followers.filter(
      (peer) => peer.machine.node === peer && this.membership.configuration.incoming.includes(peer.id),
    );
    this.#preferred ??= new PreferredLeader(placement.leaderPriority, LIMITS.stableAfterMs);
    const chosen = this.#preferred.takeTransferTarget(
      voters.map(({ id, machine }) => ({
        id,
        priority: machine.placement.leaderPriority,
        stableMs: this.#health.healthOf(id).stableMs,
      })),
      world.now,
    );
    return voters.find(({ id }) => id === chosen?.id);
  }

  /** @returns Whether the change is in the log now. */
  propose(change: MembershipChange): boolean {
    const { data, machine } = this;
    const isSettled =
      lastEntry(data).membership === this.membership && lastAppliedEntry(data).term === data.term;
    const membership = isSettled ? tryChangeMembership(this.membership, change) : undefined;
    if (membership === undefined) return false;
    data.log = [...data.log, { ...lastEntry(data), term: data.term, membership }];
    machine.world.recordEvent(`${machine.name} proposes`, change);
    return true;
  }

  /**
   * Proposes an operator's membership change, and replicates it.
   *
   * @returns Whether it was committed.
   */
  command(change: MembershipChange): boolean {
    if (!this.isLeader || !this.propose(change)) return false;
    this.lead();
    return this.data.commit === this.data.log.length;
  }

  /** Answers an applicant as the leader. */
  judge({ name, url }: NodeMachine, request: AdmissionRequest, isTrial: boolean): AdmissionVerdict {
    if (!this.isLeader) return { kind: "wait", why: "the leader has changed" };
    const applicant = toApplicant({ name, peerUrls: [url], clientUrls: [url], natsUrl: [] }, request);
    const outcome = evaluateHealRequest({ kind: "admit", applicant, isTrial }, this.#situation());
    if (outcome.kind !== "step") return outcome;
    this.propose(outcome.change);
    return { kind: "wait", why: outcome.text };
  }

  /** @returns Whether this node has stored the leader's log. */
  #follow(leader: Node): boolean {
    const { data } = this;
    const { log, commit, term, origin } = leader.data;
    this.leader = leader;
    if (this.isStalled) return false;
    data.term = term;
    data.ledAt = this.machine.world.now;
    this.#contradictedTicks = 0;
    if (this.#isContradictedBy(log)) {
      const fromIndex = data.log.findIndex((entry, index) => entry.term !== log[index]?.term) + 1;
      this.#retire({ state: "diverged", fromIndex });
      return false;
    }
    origin!.voters.add(this.id);
    this.#lacksCommitted = false;
    Object.assign(data, { log, origin, commit: Math.max(data.commit, commit) });
    return true;
  }

  #isContradictedBy(log: NodeData["log"]): boolean {
    const { commit } = this.data;
    return commit > 0 && log[commit - 1]?.term !== lastAppliedEntry(this.data).term;
  }

  #raftPeers(): Node[] {
    return this.peers().filter(({ isFenced }) => !isFenced);
  }

  #followers(): Node[] {
    return this.#raftPeers().filter(({ id }) => this.#member(id) !== undefined);
  }

  #member(id: MemberId) {
    return this.membership.members.find((member) => member.id === id);
  }

  #isAheadOf(other: NodeData): boolean {
    return (lastEntry(this.data).term - lastEntry(other).term || this.data.log.length - other.log.length) > 0;
  }

  #isQuorum(nodes: readonly Node[]): boolean {
    if (this.witness !== undefined && !this.#lacksCommitted) return this.witness.isQuorum(nodes);
    const { incoming, outgoing } = this.membership.configuration;
    const hasMajority = (voters: readonly MemberId[]): boolean =>
      voters.filter((voter) => nodes.some(({ id }) => id === voter)).length * 2 > voters.length;
    return hasMajority(incoming) && (outgoing.length === 0 || hasMajority(outgoing));
  }

  #publication(): Extract<MembershipChange, { kind: "publish" }> {
    const {
      name,
      url,
      placement: { site, isStandby },
    } = this.machine;
    const clusterVersionMax = CLUSTER_VERSION_MAX;
    return { kind: "publish", id: this.id, name, clientUrls: [url], clusterVersionMax, site, isStandby };
  }

  #recordHealth(followers: readonly Node[]): void {
    const { members } = this.membership;
    const present = [this, ...followers];
    const areAllPresent = present.length === members.length;
    const responding = areAllPresent ? [] : followers.flatMap((node) => node.peers().map(({ id }) => id));
    const sightings = members.map(({ id: member }) => {
      const node = present.find(({ id }) => id === member);
      const report = node && {
        ...({ kind: "report", isServing: true, answering: responding } as const),
        ...{ isStuck: false, leaderPriority: DEFAULT_LEADER_PRIORITY, hasRun: {} },
        ...{ incarnation: node.data.starts, applied: node.data.log.length, peerUrls: [node.machine.url] },
      };
      const isActive = node !== undefined;
      return {
        member,
        report,
        isActive,
        isStalled: node?.isStalled,
        isConsistent: isActive,
      };
    });
    const { now } = this.machine.world;
    this.#health.recordSurvey({
      observations: sightings,
      beganAt: now,
      endedAt: now,
      applied: this.data.commit,
    });
  }

  #situation(): HealInput {
    const { machine, membership, lineage, data } = this;
    const admitsOnlyReplacements =
      !machine.flags.autoHeal && lineage.ancestors.every(({ isFailover }) => isFailover);
    return {
      ...{
        membership,
        hasHashDispute: false,
        now: machine.world.now,
        limits: { ...LIMITS, admitsOnlyReplacements },
      },
      copy: { lineage, last: endOf(data), lacksEntry: (entry) => this.lacks(entry) },
      healthOf: (member) => this.#health.healthOf(member),
    };
  }

  /** A member that healing has replaced comes back under a new id. One that a person has removed ends. */
  #leave(): void {
    const { machine } = this;
    this.leader = undefined;
    if (!machine.flags.autoHeal) return machine.end({ kind: "removed" });
    const request = {
      id: machine.world.nextId(),
      formerId: this.id,
      requestedRole: machine.flags.requestedRole,
    };
    const verdict = this.peers()
      .find(({ isLeader: leads }) => leads)
      ?.judge(machine, request, true);
    if (verdict?.kind === "granted") this.#retire({ state: "removed" });
    else if (verdict?.kind === "refused") machine.end({ kind: "removed" });
  }

  #retire(cause: RetirementCause): void {
    const { machine, data } = this;
    machine.world.recordEvent(`${machine.name} retires: ${cause.state}`);
    storeRecord(machine.disk, markRetired(machine.disk.record, cause, data.clusterId));
    machine.restart();
  }
}

export function lacksEntry(data: NodeData, entry: LogEnd): boolean {
  return logLacksEntry(toLogView(data), entry as EntryId);
}

function toLogView({ log, compacted: index = 0 }: NodeData): Parameters<typeof logLacksEntry>[0] {
  const contains = (entry: EntryId): boolean => log[entry.index - 1]?.term === entry.term;
  return { compacted: { index, term: log[index - 1]?.term ?? 0 }, contains } as Parameters<
    typeof logLacksEntry
  >[0];
}
