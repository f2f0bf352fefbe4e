import { hexId, messageOf, pause, type ActorRef, type Clock } from "@quorate/base";
import type { WitnessFacts } from "@quorate/inspection";
import type { ClusterIdentity } from "@quorate/lineage";
import { isVoter, pickWitnessKeys, votersOf } from "@quorate/quorum";
import type { EntryId, MemberId, RaftStatus } from "@quorate/raft";
import { standbysOf, type Membership } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { leaderLostAfterMs, type Subjects } from "@quorate/wire";
import { contend, readNotes, WitnessStores, type ProgressNote, type WitnessStore } from "@quorate/witness";
import type { RaftMessage } from "../messages/raft-messages";
import { memberNameOrId } from "../timeline/membership-events";
import { FormerObjectCleaner } from "./former-object-cleaner";
import { ProgressNotes } from "./progress-notes";
import { VoterActivity, type VoterActivityReport } from "./voter-activity";
import { WitnessClient } from "./witness-client";
import { WitnessChanges } from "./witness-changes";
import { computeWitnessStatus } from "./witness-status";
import { WitnessMessages, type WitnessResponse, type WitnessQuery } from "./witness-messages";
import { decideStop, mayDeleteFormerObjects } from "./witness-rules";

export interface NodeWitnessOptions {
  readonly memberId: MemberId;
  readonly cluster: ClusterIdentity;
  readonly electionTimeoutMs: number;
  readonly tickMs: number;
  /** The address from `--witness`. */
  readonly address: string | undefined;
}

/** Opens witness stores, and generates names for the tie-breaker objects in them. */
export interface WitnessAccess {
  readonly open: (address: string) => Promise<WitnessStore>;
  /** Returns a random name of letters and digits that no member has used before. */
  readonly randomName: () => string;
}

export interface NodeWitnessDependencies {
  readonly witness: WitnessAccess;
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly raft: ActorRef<RaftMessage>;
  readonly status: () => RaftStatus;
  /** Whether this member's log certainly lacks the entry. */
  readonly lacks: (entry: EntryId) => boolean;
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly logger: Logger;
  /** The membership in the applied state at the start. */
  readonly membership: Membership;
}

/**
 * A graceful stop waits twice, each time for at most this many election timeouts. Before the leadership
 * transfer, the member waits for a new witness object. After the transfer, it waits for the remaining voters
 * to claim that object.
 */
const STOP_WAIT_ELECTION_TIMEOUTS = 3;
/**
 * How long a new voter stays unready at most while it waits for a new witness object, in election timeouts.
 * This is a little more than the longest delay before the leader creates such an object.
 */
const RENEWAL_WAIT_ELECTION_TIMEOUTS = 70;
/** How often a stopping voter asks the leader whether the other voters can continue without it. */
const STOP_CONSENT_POLL_MS = 20;
/**
 * How long a stopping voter waits before it lets the other voters claim the witness. They may be about to
 * stop too, for example when a UPS shuts down all machines together.
 */
const SIMULTANEOUS_STOP_WAIT_MS = 500;
/**
 * The interval at which a voter that can't use the witness store notifies the other voters. A notification is
 * valid for three intervals.
 */
const FAULT_REPORT_INTERVAL_MS = 2000;
const MISSING_OBJECT_MESSAGE =
  "its object is missing: the store isn't mounted here, or the other site has replaced the object";

/**
 * Connects Raft to the witness, an external store that breaks the tie when exactly half of the voters are up.
 * It does nothing in a cluster without a witness.
 */
export class NodeWitness {
  /** Reads and claims witness objects for Raft. */
  readonly client: WitnessClient;
  /** Sets, moves and removes the witness while this member leads. */
  readonly changes: WitnessChanges;
  readonly #stores: WitnessStores;
  readonly #messages: WitnessMessages;
  readonly #formerObjectCleaner: FormerObjectCleaner;
  readonly #progressNotes: ProgressNotes;
  /**
   * Settles once this member has stopped. After a graceful stop, that includes recording the stop in the
   * member's progress note in the witness store.
   */
  stopped = Promise.resolve();
  #membership: Membership;
  #stopAnnouncedAt: number | undefined;
  #faultReportedAt = -Infinity;
  /** Exists while a site failover is possible, and the witness can show whether it is safe. */
  #voterActivity: VoterActivity | undefined;
  /**
   * The latest report from another voter that can't use the witness object. The report is valid until the
   * time `until`.
   */
  #peerFault: { readonly object: string; readonly why: string; readonly until: number } | undefined;
  /**
   * The time at which this member stops waiting for a new witness object, and reports itself ready anyway.
   */
  #awaitsRenewalUntil: number | undefined;

  constructor(
    private readonly options: NodeWitnessOptions,
    private readonly dependencies: NodeWitnessDependencies,
  ) {
    const { clock, witness } = dependencies;
    const stores = new WitnessStores({ clock, open: witness.open });
    this.#stores = stores;
    this.#membership = dependencies.membership;
    this.#messages = new WitnessMessages(options, {
      ...dependencies,
      respond: (query) => this.#respondToQuery(query),
    });
    this.client = new WitnessClient(options, { ...dependencies, stores });
    this.#progressNotes = new ProgressNotes(options.cluster, {
      ...dependencies,
      stores,
      latencyMs: () => this.client.latencyMs,
    });
    this.changes = new WitnessChanges(options.address, {
      ...dependencies,
      randomName: witness.randomName,
      membership: () => this.#membership,
      messages: this.#messages,
      stores,
    });
    this.#formerObjectCleaner = new FormerObjectCleaner({ ...dependencies, stores });
  }

  /**
   * The witness's status as this voter sees it. `undefined` without a witness, and at a member without a
   * vote.
   */
  get status(): WitnessFacts | undefined {
    const { address, failure: changeFailure } = this.changes;
    const { configuration } = this.#membership;
    if (address === "" || !isVoter(configuration, this.options.memberId)) return undefined;
    const { witness: leaderWitnessState, leader } = this.dependencies.status();
    return computeWitnessStatus({
      address,
      configuration,
      hasLeader: leader !== undefined,
      leaderWitnessStatus: leaderWitnessState,
      changeFailure,
      observationOf: (witnessKey) => {
        const observation = this.client.lastObservation(witnessKey);
        const peerFault = this.#peerFault;
        const isPeerFaultCurrent =
          peerFault?.object === witnessKey && this.dependencies.clock.now() < peerFault.until;
        const peerFaultReason =
          isPeerFaultCurrent && observation?.object?.kind === "open" ? peerFault.why : undefined;
        return { ...observation, failure: this.#ownFailureAt(witnessKey) ?? peerFaultReason };
      },
    });
  }

  /**
   * The addresses of the voters' tie-breaker objects in the witness store. A joint configuration may have
   * two.
   */
  get witnessKeys(): string[] {
    return Object.values(pickWitnessKeys(this.#membership.configuration));
  }

  /**
   * How long a member may know no leader before that counts as the loss of the leader. The time depends on
   * whether there is a witness.
   */
  get leaderLostAfterMs(): number {
    return leaderLostAfterMs(this.options.electionTimeoutMs, this.witnessKeys.length > 0);
  }

  /**
   * Whether this member has just started or joined, and still waits for the leader to create a witness object
   * that it could claim. Until then the member couldn't serve without the other half of the voters, so a
   * rolling update must not stop them.
   */
  get awaitsRenewal(): boolean {
    const { status } = this;
    if (!this.#isWitnessInUse || status === undefined) {
      // This member is a voter and needs no witness object, so it is ready, and never waits for one later. A
      // learner may still have to wait, after its promotion.
      if (isVoter(this.#membership.configuration, this.options.memberId))
        this.#awaitsRenewalUntil = -Infinity;
      return false;
    }
    const isOutsideClaimingHalf = status.half?.includes(hexId(this.options.memberId)) === false;
    const isRenewalNeeded = isOutsideClaimingHalf || ["unknown", "changing", "none"].includes(status.state);
    const now = this.dependencies.clock.now();
    this.#awaitsRenewalUntil ??= now + RENEWAL_WAIT_ELECTION_TIMEOUTS * this.options.electionTimeoutMs;
    // Don't wait if the witness store is failing, or this member would never become ready.
    if (!isRenewalNeeded || status.failure !== undefined) this.#awaitsRenewalUntil = -Infinity;
    return now < this.#awaitsRenewalUntil;
  }

  /** Returns why this member can't read the witness object, or write its progress note there. */
  #ownFailureAt(witnessKey: string): string | undefined {
    return this.client.lastObservation(witnessKey)?.failure ?? this.#progressNotes.failureAt(witnessKey);
  }

  /** Whether the voters have a witness object, or are about to get one. */
  get #isWitnessInUse(): boolean {
    const { witness, configuration } = this.#membership;
    return (witness?.address ?? "") !== "" && configuration.incoming.length % 2 === 0;
  }

  start(): void {
    this.#messages.open();
    this.#warnOfIgnoredFlag();
  }

  #warnOfIgnoredFlag(): void {
    const flagAddress = this.options.address;
    const storedAddress = this.#membership.witness?.address;
    if (flagAddress !== undefined && storedAddress !== undefined && flagAddress !== storedAddress)
      this.dependencies.logger.warn("--witness has no effect, because the cluster has another setting", {
        witness: storedAddress || "none",
        remedy: "Change the flag, or the cluster's setting with `quorate witness set`.",
      });
  }

  stop(): void {
    this.#messages.close();
    const closeStores = (): void => this.#stores[Symbol.dispose]();
    if (this.#stopAnnouncedAt === undefined) closeStores();
    else this.stopped = this.#progressNotes.writeLast().then(closeStores);
  }

  tick(): void {
    this.changes.tick();
    const { witness } = this.#membership;
    if (witness === undefined) return;
    const status = this.dependencies.status();
    this.#watchVoters()?.tick();
    this.#progressNotes.tick(witness.formerObjects.at(-1));
    this.#reportFault();
    if (mayDeleteFormerObjects(witness, status)) this.#formerObjectCleaner.delete(witness.formerObjects);
  }

  /** What the witness shows of the voters. `undefined` while there is a leader, and without a witness. */
  get voterActivity(): VoterActivityReport | undefined {
    return this.#watchVoters()?.report;
  }

  #watchVoters(): VoterActivity | undefined {
    const { clock, status } = this.dependencies;
    if (
      status().leader !== undefined ||
      this.witnessKeys.length === 0 ||
      standbysOf(this.#membership).length === 0
    )
      return (this.#voterActivity = undefined);
    const voters = (): readonly MemberId[] => votersOf(this.#membership.configuration);
    const readAllNotes = async (): Promise<ProgressNote[]> => {
      const readings = this.witnessKeys.map((witnessKey) =>
        this.#stores.useObject(witnessKey, async (store, name, signal) => {
          if ((await store.read(name, signal)).kind === "missing") throw new Error(MISSING_OBJECT_MESSAGE);
          return await readNotes(store, name, voters(), signal);
        }),
      );
      return (await Promise.all(readings)).flat();
    };
    return (this.#voterActivity ??= new VoterActivity({ clock, voters, readNotes: readAllNotes }));
  }

  /**
   * Notifies the other voters that this voter can't use the witness store. The cluster has no fault tolerance
   * if any voter can't claim the witness, so every voter's status must show the fault.
   */
  #reportFault(): void {
    const { incoming, incomingObject: witnessKey } = this.#membership.configuration;
    const { memberId } = this.options;
    const now = this.dependencies.clock.now();
    if (witnessKey === undefined || now - this.#faultReportedAt < FAULT_REPORT_INTERVAL_MS) return;
    const isMissing = this.client.lastObservation(witnessKey)?.object?.kind === "missing";
    const fault = this.#ownFailureAt(witnessKey) ?? (isMissing ? "its object is missing" : undefined);
    if (fault === undefined) return;
    this.#faultReportedAt = now;
    const why = `${memberNameOrId(this.#membership, memberId)} can't use the store (${fault})`;
    for (const voter of incoming)
      if (voter !== memberId)
        void this.#messages.query(
          voter,
          { kind: "witness-fault", object: witnessKey, why },
          FAULT_REPORT_INTERVAL_MS,
        );
  }

  membershipApplied(membership: Membership): void {
    const hasAddressChanged = membership.witness?.address !== this.#membership.witness?.address;
    this.#membership = membership;
    if (hasAddressChanged) this.#warnOfIgnoredFlag();
    this.client.setConfiguration(membership.configuration);
  }

  /** Called as soon as this member is told to stop. From then on the member doesn't claim the witness. */
  announceStop(): void {
    this.#stopAnnouncedAt ??= this.dependencies.clock.now();
    this.dependencies.raft.tell({ kind: "member-stops", member: this.options.memberId });
  }

  /**
   * Prepares a graceful stop. Runs `transferLeadership`, and both before and after it waits until the other
   * voters can continue without this member.
   */
  async leave(transferLeadership: () => Promise<void>): Promise<void> {
    const isLeader = (): boolean => this.dependencies.status().role === "leader";
    const { clock } = this.dependencies;
    this.announceStop();
    if (this.#isWitnessInUse)
      await pause(Math.max(0, this.#stopAnnouncedAt! + SIMULTANEOUS_STOP_WAIT_MS - clock.now()), clock);
    await this.#awaitLeaderConsentToStop();
    const wasLeader = isLeader();
    await transferLeadership();
    if (wasLeader && !isLeader()) await this.#awaitLeaderConsentToStop();
  }

  async #awaitLeaderConsentToStop(): Promise<void> {
    const { clock, status } = this.dependencies;
    const { memberId: member, electionTimeoutMs } = this.options;
    const deadline = clock.now() + STOP_WAIT_ELECTION_TIMEOUTS * electionTimeoutMs;
    while (this.#isWitnessInUse && this.status !== undefined && clock.now() < deadline) {
      const { leader } = status();
      if (leader === undefined) return;
      const response = await this.#messages.query(
        leader,
        { kind: "witness-stop", member },
        electionTimeoutMs,
      );
      if (response?.mayStop !== false) return;
      await pause(STOP_CONSENT_POLL_MS, clock);
    }
  }

  async #respondToQuery(query: WitnessQuery): Promise<WitnessResponse> {
    if (query.kind === "witness-stop") return { mayStop: this.#mayStop(query.member) };
    if (query.kind === "witness-fault") {
      this.#peerFault = { ...query, until: this.dependencies.clock.now() + 3 * FAULT_REPORT_INTERVAL_MS };
      return {};
    }
    return await this.#stores
      .useObject(query.object, (store, name, signal) => contend(store, name, query.halves, signal))
      .then(
        (contest) => ({ contest }),
        (error: unknown) => ({ failure: messageOf(error) }),
      );
  }

  #mayStop(member: MemberId): boolean {
    const status = this.dependencies.status();
    if (status.role !== "leader" || !status.established) return false;
    if (member !== status.memberId) this.dependencies.raft.tell({ kind: "member-stops", member });
    const verdict = decideStop(member, status);
    this.changes.tick(verdict === "renew");
    return verdict === "go" && !this.changes.isRunning;
  }
}
