import { assertNever, type Actor, type ActorRef, type Clock } from "@quorate/base";
import type {
  Configuration,
  EntryId,
  Envelope,
  LogIndex,
  MemberId,
  Raft,
  RaftEffect,
  Term,
} from "@quorate/raft";
import type { AppliedPosition, ClusterMember, Membership, StoreCondition } from "@quorate/state-machine";
import type { TraceContext } from "@quorate/telemetry";
import { DiskStallDetector } from "./disk-stall-detector";
import type { EntryTraces } from "./entry-traces";
import { MembershipChanges } from "./membership-changes";
import { Proposals } from "./proposals";
import type { LeadershipView, LeadershipChange, RaftMessage, NodeView } from "../messages/raft-messages";
import { type ReadCounts, PendingReads } from "./pending-reads";
import type { LeaseKeeper } from "../leases/lease-keeper";
import type { LogWriterMessage } from "../messages/log-writer-messages";
import type { SpaceAlarm } from "../space/space-alarm";
import type { ProposedEntry } from "../space/quota-margin";
import type { EntryResponse, ApplierMessage, ApplierReport } from "../messages/applier-messages";
import { encodeRefusalResponse } from "../messages/node-responses";

type SnapshotInstalledReport = Extract<ApplierReport, { kind: "snapshot-installed" }>;

export interface RaftActorOptions {
  readonly clusterId: bigint;
  readonly initialMembers: readonly ClusterMember[];
  /**
   * How many committed entries may wait to be applied before new proposals are refused (5000 in etcd as
   * well).
   */
  readonly applyBacklogMax: number;
  /** The maximum number of pending reads. Further reads are refused. */
  readonly readsMax: number;
  /**
   * If a disk sync takes more ticks than this, a leader transfers the leadership to a member whose disk
   * works.
   */
  readonly diskStallTicks: number;
}

export interface RaftActorDependencies {
  readonly raft: Raft;
  readonly peers: { send(envelopes: readonly Envelope[]): void };
  readonly snapshots: {
    fetch(effect: Extract<RaftEffect, { kind: "fetch-snapshot" }>): void;
    discard(transfer: number): void;
  };
  /**
   * Reads the witness (the tie-breaker object in an external store). If `claim` lists voters, claims the
   * witness for them instead. The response arrives as the message `witness-answered`.
   */
  readonly queryWitness: (witnessKey: string, claim: readonly MemberId[] | undefined) => void;
  /** Called when a snapshot has replaced the state. */
  readonly stateReplaced: (position: AppliedPosition) => void;
  /** Called when the leader knows of entries that this member's log has lost. */
  readonly onLogLossDetected: (lost: EntryId) => void;
  /** Called when this member's log has regained all entries that it had lost. */
  readonly repaired: (last: EntryId) => void;
  readonly logWriter: ActorRef<LogWriterMessage>;
  readonly applier: ActorRef<ApplierMessage>;
  /**
   * Tracks lease expiry. The lessor is called directly, without a mailbox, because it must learn that a
   * leadership has ended before anything else happens.
   */
  readonly lessor: Pick<LeaseKeeper, "handle">;
  /** Enforces the space quota. It is called directly, because it checks each proposal. */
  readonly quota: Pick<SpaceAlarm, "leadershipChanged" | "conditionChanged" | "entryBefore" | "margin">;
  /** Called for every change of the role, term or leader, in order. */
  readonly leadershipChanged: (leadership: LeadershipChange) => void;
  /**
   * Called when a disk sync is stalled, and repeatedly while the stall lasts. `index` is the last log index
   * of the stalled write.
   */
  readonly diskStalled: (index: LogIndex) => void;
  /** Called when an entry about the membership was applied. */
  readonly membershipApplied: (membership: Membership) => void;
  /** The applied index and revision at the time when the applied state was opened. */
  readonly position: AppliedPosition;
  /** The membership in the applied state when it was opened. */
  readonly membership: Membership;
  /** The store's size and alarms when the applied state was opened. */
  readonly condition: StoreCondition;
  readonly clock: Clock;
  /**
   * Returns the milliseconds since 1970. A restored cluster jumps to a much higher revision, which is derived
   * from this time.
   */
  readonly wallClock: () => number;
  readonly traces?: EntryTraces | undefined;
}

/**
 * The Raft loop. It passes every message to the Raft core. Once the mailbox is empty, it performs the effects
 * that the core has produced, in order. The loop never blocks, because other actors write the log and the
 * applied state.
 */
export class RaftActor implements Actor<RaftMessage> {
  readonly #proposals = new Proposals();
  readonly #reads: PendingReads;
  readonly #membershipChanges: MembershipChanges;
  readonly #diskStallDetector: DiskStallDetector;
  /** The Raft configuration to use until the applied state contains a configuration. */
  readonly #bootstrapConfiguration: Configuration;
  #appliedPosition: AppliedPosition;
  #databaseBytes = 0;
  #storeCondition: StoreCondition;
  #lastIndexSentToApplier: number;
  /**
   * This member's view of the leadership. `established` is true if this member leads and has committed an
   * entry of its own term.
   */
  #leadership: LeadershipView & { readonly established: boolean } = {
    term: 0 as Term,
    leader: undefined,
    established: false,
  };

  constructor(
    private readonly options: RaftActorOptions,
    private readonly dependencies: RaftActorDependencies,
  ) {
    this.#reads = new PendingReads(dependencies);
    const { raft, membership, wallClock } = dependencies;
    this.#membershipChanges = new MembershipChanges(options, {
      raft,
      membership,
      wallClock,
      revision: () => this.#appliedPosition.revision,
      proposals: this.#proposals,
    });
    this.#diskStallDetector = new DiskStallDetector({ stallTicks: options.diskStallTicks });
    this.#bootstrapConfiguration = raft.status().configuration;
    this.#appliedPosition = dependencies.position;
    this.#storeCondition = dependencies.condition;
    this.#lastIndexSentToApplier = dependencies.position.index;
  }

  get readCounts(): ReadCounts {
    return this.#reads.counts;
  }

  /** Returns the trace context of the first proposal in `responses` that is sampled for tracing, if any. */
  traceOf(responses: readonly EntryResponse[]): TraceContext | undefined {
    return this.#proposals.traceOf(responses);
  }

  lacks(entry: EntryId): boolean {
    return this.dependencies.raft.lacksEntry(entry);
  }

  view(): NodeView {
    return {
      raft: this.dependencies.raft.status(),
      position: this.#appliedPosition,
      databaseBytes: this.#databaseBytes,
      condition: this.#storeCondition,
    };
  }

  receive(message: RaftMessage): void {
    const { raft, lessor, traces } = this.dependencies;
    switch (message.kind) {
      case "persisted":
        this.#proposals.synced(message.id);
        traces?.synced(message.id);
        this.#diskStallDetector.synced(message.id);
        return raft.step(message);
      case "tick":
        raft.step(message);
        return this.#transferIfDiskStalled();
      case "unreachable":
      case "leader-lost":
      case "campaign":
      case "witness-answered":
      case "member-stops":
      case "fetched":
      case "compacted":
      case "snapshot-closed":
      case "snapshot-staged":
      case "snapshot-failed":
      case "snapshot-wanted":
        return raft.step(message);
      case "applied-durably":
        return raft.step({ ...message, stateBytes: this.#storeCondition.storedBytes });
      case "snapshot-opened":
        return this.#snapshotOpened(message);
      case "snapshot-installed":
        return this.#snapshotInstalled(message);
      case "peer":
        return this.#receivePeer(message);
      case "propose":
        return this.#propose(message);
      case "read":
        return this.#read(message);
      case "applied":
        return this.#applied(message);
      case "store-compacted":
        return this.#conditionChanged(message.condition);
      case "confirm":
        return this.#confirmLeadership(message.term, message.settled);
      case "membership":
        return this.#membershipChanges.handleRequest(message.request, message.requester, this.#leadership);
      case "raise-cluster-version":
        return this.#membershipChanges.raiseClusterVersion(message.version);
      case "hand-over":
        return this.#membershipChanges.transferLeadership(message.settled, undefined, message.to);
      case "apply-held":
        return raft.step({
          kind: "apply-paused",
          readUpTo: message.readUpTo as LogIndex,
          changes: message.changes,
        });
      case "apply-resumed":
        this.#lastIndexSentToApplier = this.#appliedPosition.index;
        return raft.step(message);
      case "lease-list":
      case "lease-keys":
        return lessor.handle(message);
      case "answers":
        return this.#proposals.responded(message.responses);
      case "read-answer":
        return this.#reads.responded(message.id, message.bytes, message.index);
      default:
        assertNever(message);
    }
  }

  turnEnded(): void {
    this.#membershipChanges.proposeSetupChangeIfDue(this.#leadership);
    for (const effect of this.dependencies.raft.takeEffects()) this.#perform(effect);
  }

  #transferIfDiskStalled(): void {
    const stalledIndex = this.#diskStallDetector.tick();
    if (stalledIndex === undefined) return;
    this.dependencies.diskStalled(stalledIndex);
    this.#membershipChanges.transferLeadership(() => undefined, stalledIndex);
  }

  #receivePeer({ from, incarnation, messages }: Extract<RaftMessage, { kind: "peer" }>): void {
    const { raft } = this.dependencies;
    for (const message of messages) raft.step({ kind: "receive", from, incarnation, message });
  }

  #snapshotOpened(message: Extract<RaftMessage, { kind: "snapshot-opened" }>): void {
    const { to, transfer, position, membership } = message;
    const { index, term } = position;
    const configuration = membership.isBootstrapped ? membership.configuration : this.#bootstrapConfiguration;
    const snapshotPosition = { index: index as LogIndex, term: term as Term, configuration };
    this.dependencies.raft.step({ kind: "snapshot-opened", to, transfer, at: snapshotPosition });
  }

  #applied(message: Extract<RaftMessage, { kind: "applied" }>): void {
    const { position, databaseBytes, membership, condition, leases } = message;
    this.#appliedPosition = position;
    this.#databaseBytes = databaseBytes;
    this.dependencies.traces?.applied(position.index);
    this.#appliedUpTo(position.index as LogIndex, membership);
    this.#conditionChanged(condition);
    this.dependencies.lessor.handle({ kind: "applied", position, changes: leases });
  }

  #appliedUpTo(index: LogIndex, membership: Membership | undefined): void {
    const { raft } = this.dependencies;
    if (membership === undefined || !membership.isBootstrapped) return raft.step({ kind: "applied", index });
    raft.step({ kind: "applied", index, configuration: membership.configuration });
    this.#membershipApplied(membership);
  }

  /** A snapshot replaced the state, so everything that caches applied state must read it again. */
  #snapshotInstalled({ position, membership, condition }: SnapshotInstalledReport): void {
    const { raft, lessor, stateReplaced } = this.dependencies;
    const index = position.index as LogIndex;
    this.#appliedPosition = position;
    this.#lastIndexSentToApplier = index;
    this.#proposals.forgetUpTo(index);
    raft.step({ kind: "snapshot-installed", index });
    this.#membershipApplied(membership);
    this.#conditionChanged(condition);
    lessor.handle({ kind: "applied", position, changes: [] });
    stateReplaced(position);
  }

  #membershipApplied(membership: Membership): void {
    if (!membership.isBootstrapped) return;
    this.#membershipChanges.applied(membership);
    this.dependencies.membershipApplied(membership);
  }

  #propose(message: Extract<RaftMessage, { kind: "propose" }>): void {
    const { requester, expectedTerm, data, bypassesBacklogLimit } = message;
    if (
      bypassesBacklogLimit !== true &&
      this.#lastIndexSentToApplier - this.#appliedPosition.index > this.options.applyBacklogMax
    ) {
      requester.span?.end("overloaded");
      return requester.respond(encodeRefusalResponse("overloaded", this.#leadership));
    }
    const alarmEntry = this.dependencies.quota.entryBefore(data, expectedTerm);
    if (alarmEntry !== undefined) this.#submitProposal(expectedTerm, alarmEntry);
    this.#submitProposal(expectedTerm, message);
  }

  #submitProposal(expectedTerm: Term, proposedEntry: ProposedEntry): void {
    const { quota, raft } = this.dependencies;
    const { data, requester } = quota.margin.admit(proposedEntry, {
      term: this.#leadership.term,
      lastIndex: raft.lastIndex,
      appliedIndex: this.#appliedPosition.index,
      condition: this.#storeCondition,
    });
    raft.step({ kind: "propose", id: this.#proposals.open(requester), expectedTerm, data });
  }

  #conditionChanged(condition: StoreCondition): void {
    this.#storeCondition = condition;
    this.dependencies.quota.conditionChanged(condition);
  }

  #read(message: Extract<RaftMessage, { kind: "read" }>): void {
    const { serializable, minRevision = 0, request, requester } = message;
    // A serializable read must not go back in time: `minRevision` is the newest revision that the gateway has
    // already returned to its clients. If this member is behind that revision, the read asks for a read index
    // like a linearizable one.
    if (serializable && minRevision <= this.#appliedPosition.revision)
      return this.#reads.readSerializable(request, requester, this.#leadership.term);
    const id = this.#reads.open(request, requester);
    if (this.#reads.size > this.options.readsMax)
      return this.#reads.failed([id], "overloaded", this.#leadership);
    const { raft } = this.dependencies;
    if (this.#reads.size === 1 && this.#appliedPosition.index >= raft.commit)
      this.#reads.respondEarly(id, this.#leadership.term);
    raft.step({ kind: "read-index", id });
  }

  #confirmLeadership(term: Term, settled: (index: LogIndex | undefined) => void): void {
    const { raft } = this.dependencies;
    const status = raft.status();
    // On a follower, `read-index` would get the index from the leader. That would not prove that this member
    // leads.
    if (status.role !== "leader" || status.term !== term) return settled(undefined);
    raft.step({ kind: "read-index", id: this.#reads.registerReadIndexRequest(settled) });
  }

  #perform(effect: RaftEffect): void {
    const { peers, logWriter, applier, lessor, quota, raft, snapshots, leadershipChanged, traces } =
      this.dependencies;
    switch (effect.kind) {
      case "send":
        return peers.send(effect.envelopes);
      case "persist": {
        const { id, restart, truncateFrom, entries, hardState } = effect;
        const lastEntry = entries.at(-1);
        if (lastEntry !== undefined) {
          this.#proposals.syncBegins(id, lastEntry.index);
          traces?.syncBegins(id, lastEntry.index);
          this.#diskStallDetector.writeStarted(id, lastEntry.index);
        }
        return logWriter.tell({ kind: "write", id, write: { restart, truncateFrom, entries, hardState } });
      }
      case "fetch":
        return logWriter.tell({ kind: "read", from: effect.from, to: effect.to, bytesMax: effect.bytesMax });
      case "apply": {
        const { entries } = effect;
        this.#lastIndexSentToApplier = entries[entries.length - 1]!.index;
        traces?.applyBegins(this.#lastIndexSentToApplier);
        lessor.handle({ kind: "committed", entries });
        const awaited = this.#proposals.pendingResponses(entries);
        return applier.tell({ kind: "apply", raftTerm: this.#leadership.term, entries, awaited });
      }
      case "compact":
        return logWriter.tell(effect);
      case "open-snapshot":
        return applier.tell({ kind: "snapshot-open", to: effect.to, transfer: effect.transfer });
      case "close-snapshot":
        return applier.tell({ kind: "snapshot-close", to: effect.to, transfer: effect.transfer });
      case "fetch-snapshot":
        return snapshots.fetch(effect);
      case "discard-snapshot":
        return snapshots.discard(effect.transfer);
      case "install-snapshot":
        return applier.tell({ kind: "snapshot-install", index: effect.index });
      case "proposed":
        this.#proposals.accepted(effect.id, effect.index, effect.term);
        return traces?.proposed(effect, this.#proposals.traceOf([effect]));
      case "proposal-refused":
        return this.#proposals.refused(effect.id, effect.reason, this.#leadership);
      case "read-ready":
        return this.#reads.confirmed(effect.ids, effect.index, this.#leadership.term);
      case "read-failed": {
        const reason = effect.reason === "overloaded" ? "overloaded" : "not-confirmed";
        return this.#reads.failed(effect.ids, reason, this.#leadership);
      }
      case "leadership":
        this.#leadership = { term: effect.term, leader: effect.leader, established: effect.established };
        quota.leadershipChanged(effect);
        lessor.handle({ kind: "leadership", leadership: effect, commit: raft.commit });
        return leadershipChanged(effect);
      case "loss-noticed":
        logWriter.tell({ kind: "promise", at: effect.lost });
        return this.dependencies.onLogLossDetected(effect.lost);
      case "repaired":
        return this.dependencies.repaired(effect.last);
      case "ask-witness":
        return this.dependencies.queryWitness(effect.object, effect.claim);
      case "transfer-ended":
        return this.#membershipChanges.transferEnded(effect.id, effect.outcome);
      default:
        assertNever(effect);
    }
  }
}
