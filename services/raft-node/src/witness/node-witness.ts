import { hexId, messageOf, pause, type ActorRef, type Clock } from "@quorate/base";
import type { WitnessFacts } from "@quorate/inspection";
import type { ClusterIdentity } from "@quorate/lineage";
import { isVoter, pickWitnessKeys } from "@quorate/quorum";
import type { EntryId, MemberId, RaftStatus } from "@quorate/raft";
import type { Membership } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { leaderLostAfterMs, type Subjects } from "@quorate/wire";
import { contend, WitnessStores, type WitnessStore } from "@quorate/witness";
import type { RaftMessage } from "../messages/raft-messages";
import { memberNameOrId } from "../timeline/membership-events";
import { FormerObjectCleaner } from "./former-object-cleaner";
import { ProgressNotes } from "./progress-notes";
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

/** Opens the stores of a witness, and names its objects. */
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
  readonly lacks: (entry: EntryId) => boolean;
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly logger: Logger;
  /** The membership in the applied state at the start. */
  readonly membership: Membership;
}

/**
 * How many election timeouts a stop waits at most: once for a renewal before its leadership transfer, and
 * once for a claim afterwards.
 */
const STOP_WAIT_ELECTION_TIMEOUTS = 3;
/**
 * How many election timeouts a new voter is unready at most. That is a little more than the longest wait for
 * a renewal.
 */
const RENEWAL_WAIT_ELECTION_TIMEOUTS = 70;
const POLL_MS = 20;
/**
 * A UPS stops all machines at about the same time. So a voter waits this long before it lets the others
 * claim: they may stop too.
 */
const STOP_TOGETHER_MS = 500;
/**
 * A voter that can't use the store tells the others this often, and they believe it for three times as long.
 */
const FAULT_REPORT_MS = 2000;

/**
 * The part of a raft-node that connects Raft's rules for the witness with the stores. It does nothing in a
 * cluster without a witness.
 */
export class NodeWitness {
  readonly client: WitnessClient;
  readonly changes: WitnessChanges;
  readonly #stores: WitnessStores;
  readonly #messages: WitnessMessages;
  readonly #formerObjects: FormerObjectCleaner;
  readonly #notes: ProgressNotes;
  /** Settles once this member has stopped, and has said so in its note if the stop was orderly. */
  stopped = Promise.resolve();
  #membership: Membership;
  #stopAnnouncedAt: number | undefined;
  #faultReportedAt = -Infinity;
  #peerFault: { readonly object: string; readonly why: string; readonly until: number } | undefined;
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
      respond: (question) => this.#respondToQuery(question),
    });
    this.client = new WitnessClient(options, { ...dependencies, stores });
    this.#notes = new ProgressNotes(options.cluster, {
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
    this.#formerObjects = new FormerObjectCleaner({ ...dependencies, stores });
  }

  /**
   * The witness's status as this voter sees it. `undefined` without a witness, and at a member without a
   * vote.
   */
  get status(): WitnessFacts | undefined {
    const { address, failure: changeFailure } = this.changes;
    const { configuration } = this.#membership;
    if (address === "" || !isVoter(configuration, this.options.memberId)) return undefined;
    const { witness: leading, leader } = this.dependencies.status();
    return computeWitnessStatus({
      address,
      configuration,
      hasLeader: leader !== undefined,
      leading,
      changeFailure,
      observationOf: (object) => {
        const observation = this.client.lastObservation(object);
        const peerFault = this.#peerFault;
        const isPeerFaultCurrent =
          peerFault?.object === object && this.dependencies.clock.now() < peerFault.until;
        const otherFault =
          isPeerFaultCurrent && observation?.object?.kind === "open" ? peerFault.why : undefined;
        return { ...observation, failure: this.#ownFailureAt(object) ?? otherFault };
      },
    });
  }

  /** The witness keys of the voters. A joint configuration may have two. */
  get witnessKeys(): string[] {
    return Object.values(pickWitnessKeys(this.#membership.configuration));
  }

  get leaderLostAfterMs(): number {
    return leaderLostAfterMs(this.options.electionTimeoutMs, this.witnessKeys.length > 0);
  }

  /**
   * Whether this member has just started or joined, and couldn't serve alone yet. A rolling update must not
   * stop the other half then.
   */
  get awaitsRenewal(): boolean {
    const { status } = this;
    if (!this.#isInUse || status === undefined) {
      // A member that is ready stays so. Only a learner has its first vote still to come.
      if (isVoter(this.#membership.configuration, this.options.memberId))
        this.#awaitsRenewalUntil = -Infinity;
      return false;
    }
    const isLeftOut = status.half?.includes(hexId(this.options.memberId)) === false;
    const isAwaited = isLeftOut || ["unknown", "changing", "none"].includes(status.state);
    const now = this.dependencies.clock.now();
    this.#awaitsRenewalUntil ??= now + RENEWAL_WAIT_ELECTION_TIMEOUTS * this.options.electionTimeoutMs;
    // A store that is down would keep this member from ever being ready.
    if (!isAwaited || status.failure !== undefined) this.#awaitsRenewalUntil = -Infinity;
    return now < this.#awaitsRenewalUntil;
  }

  /** Returns why this member can't read the witness object, or write its progress note there. */
  #ownFailureAt(object: string): string | undefined {
    return this.client.lastObservation(object)?.failure ?? this.#notes.failureAt(object);
  }

  /** Whether the voters have a witness object, or are about to get one. */
  get #isInUse(): boolean {
    const { witness, configuration } = this.#membership;
    return (witness?.address ?? "") !== "" && configuration.incoming.length % 2 === 0;
  }

  start(): void {
    this.#messages.open();
    this.#warnOfIgnoredFlag();
  }

  #warnOfIgnoredFlag(): void {
    const fromFlag = this.options.address;
    const stored = this.#membership.witness?.address;
    if (fromFlag !== undefined && stored !== undefined && fromFlag !== stored)
      this.dependencies.logger.warn("--witness has no effect, because the cluster has another setting", {
        witness: stored || "none",
        remedy: "Change the flag, or the cluster's setting with `quorate witness set`.",
      });
  }

  stop(): void {
    this.#messages.close();
    const close = (): void => this.#stores[Symbol.dispose]();
    if (this.#stopAnnouncedAt === undefined) close();
    else this.stopped = this.#notes.writeLast().then(close);
  }

  tick(): void {
    this.changes.tick();
    const { witness } = this.#membership;
    if (witness === undefined) return;
    this.#notes.tick(witness.formerObjects.at(-1));
    this.#reportFault();
    if (mayDeleteFormerObjects(witness, this.dependencies.status()))
      this.#formerObjects.delete(witness.formerObjects);
  }

  /**
   * Reports to the other voters that this one can't use the witness's store. The cluster has no fault
   * tolerance if any voter can't claim the witness, and each of them must report that.
   */
  #reportFault(): void {
    const { incoming, incomingObject: object } = this.#membership.configuration;
    const { memberId } = this.options;
    const now = this.dependencies.clock.now();
    if (object === undefined || now - this.#faultReportedAt < FAULT_REPORT_MS) return;
    const isMissing = this.client.lastObservation(object)?.object?.kind === "missing";
    const fault = this.#ownFailureAt(object) ?? (isMissing ? "its object is missing" : undefined);
    if (fault === undefined) return;
    this.#faultReportedAt = now;
    const why = `${memberNameOrId(this.#membership, memberId)} can't use the store (${fault})`;
    for (const voter of incoming)
      if (voter !== memberId)
        void this.#messages.query(voter, { kind: "witness-fault", object, why }, FAULT_REPORT_MS);
  }

  membershipApplied(membership: Membership): void {
    const hasMoved = membership.witness?.address !== this.#membership.witness?.address;
    this.#membership = membership;
    if (hasMoved) this.#warnOfIgnoredFlag();
    this.client.setConfiguration(membership.configuration);
  }

  /** Called as soon as this member is told to stop. From then on it claims nothing. */
  announceStop(): void {
    this.#stopAnnouncedAt ??= this.dependencies.clock.now();
    this.dependencies.raft.tell({ kind: "member-stops", member: this.options.memberId });
  }

  /**
   * Runs `transferLeadership`, and before and after it lets the other voters get ready to go on without this
   * one.
   */
  async leave(transferLeadership: () => Promise<void>): Promise<void> {
    const leads = (): boolean => this.dependencies.status().role === "leader";
    const { clock } = this.dependencies;
    this.announceStop();
    if (this.#isInUse)
      await pause(Math.max(0, this.#stopAnnouncedAt! + STOP_TOGETHER_MS - clock.now()), clock);
    await this.#awaitConsent();
    const hasLed = leads();
    await transferLeadership();
    if (hasLed && !leads()) await this.#awaitConsent();
  }

  async #awaitConsent(): Promise<void> {
    const { clock, status } = this.dependencies;
    const { memberId: member, electionTimeoutMs } = this.options;
    const deadline = clock.now() + STOP_WAIT_ELECTION_TIMEOUTS * electionTimeoutMs;
    while (this.#isInUse && this.status !== undefined && clock.now() < deadline) {
      const { leader } = status();
      if (leader === undefined) return;
      const response = await this.#messages.query(
        leader,
        { kind: "witness-stop", member },
        electionTimeoutMs,
      );
      if (response?.mayStop !== false) return;
      await pause(POLL_MS, clock);
    }
  }

  async #respondToQuery(query: WitnessQuery): Promise<WitnessResponse> {
    if (query.kind === "witness-stop") return { mayStop: this.#mayStop(query.member) };
    if (query.kind === "witness-fault") {
      this.#peerFault = { ...query, until: this.dependencies.clock.now() + 3 * FAULT_REPORT_MS };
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
