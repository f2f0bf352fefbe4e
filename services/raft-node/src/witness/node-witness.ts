import { hexId, messageOf, pause, type ActorRef, type Clock } from "@quorate/base";
import type { WitnessFacts } from "@quorate/inspection";
import type { ClusterIdentity } from "@quorate/lifecycle";
import { isVoter, objectsOf } from "@quorate/quorum";
import type { MemberId, RaftStatus } from "@quorate/raft";
import type { Logger } from "@quorate/service";
import type { Membership } from "@quorate/state-machine";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { contend, WitnessStores, type WitnessStore } from "@quorate/witness";
import type { RaftMessage } from "../messages/raft-messages";
import { FormerObjects } from "./former-objects";
import { WitnessAnswers } from "./witness-answers";
import { WitnessChanges } from "./witness-changes";
import { witnessFactsOf } from "./witness-facts";
import { WitnessMessages, type WitnessAnswer, type WitnessQuestion } from "./witness-messages";
import { judgeStop, mayDeleteFormerObjects } from "./witness-rules";

export interface NodeWitnessOptions {
  readonly memberId: MemberId;
  readonly cluster: ClusterIdentity;
  readonly electionTimeoutMs: number;
  /** From `--witness`. */
  readonly address: string | undefined;
}

/** The way to the stores of a witness. */
export interface WitnessAccess {
  readonly open: (address: string) => Promise<WitnessStore>;
  /** Returns a text of letters and digits that no member has drawn before. */
  readonly drawName: () => string;
}

export interface NodeWitnessDependencies {
  readonly witness: WitnessAccess;
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly raft: ActorRef<RaftMessage>;
  readonly status: () => RaftStatus;
  readonly clock: Clock;
  readonly logger: Logger;
  /** As of the applied state. */
  readonly membership: Membership;
}

/** In election timeouts. A stop waits for a renewal before its handover, and for a claim afterwards, each for so long at most. */
const STOP_TIMEOUTS = 3;
/** A little more than the longest wait for a renewal. */
const RENEWAL_TIMEOUTS = 70;
const POLL_MS = 20;

/** The part of a raft-node that connects Raft's rules for the witness with the stores. It does nothing in a cluster without a witness. */
export class NodeWitness {
  readonly answers: WitnessAnswers;
  readonly changes: WitnessChanges;
  readonly #stores: WitnessStores;
  readonly #messages: WitnessMessages;
  readonly #formerObjects: FormerObjects;
  #membership: Membership;
  #awaitsRenewalUntil: number | undefined;

  constructor(
    private readonly options: NodeWitnessOptions,
    private readonly dependencies: NodeWitnessDependencies,
  ) {
    const { clock, witness } = dependencies;
    const stores = (this.#stores = new WitnessStores({ clock, open: witness.open }));
    this.#membership = dependencies.membership;
    this.#messages = new WitnessMessages(options, {
      ...dependencies,
      answer: (question) => this.#answer(question),
    });
    this.answers = new WitnessAnswers({ ...dependencies, stores });
    this.changes = new WitnessChanges(options.address, {
      ...dependencies,
      drawName: witness.drawName,
      membership: () => this.#membership,
      messages: this.#messages,
      stores,
    });
    this.#formerObjects = new FormerObjects({ ...dependencies, stores });
  }

  /** `undefined` without a witness, and at a member without a vote. */
  get facts(): WitnessFacts | undefined {
    const { address, failure: changeFailure } = this.changes;
    const { configuration } = this.#membership;
    if (address === "" || !isVoter(configuration, this.options.memberId)) return undefined;
    const { witness: leading } = this.dependencies.status();
    return witnessFactsOf({
      address,
      configuration,
      leading,
      changeFailure,
      seen: (object) => this.answers.seen(object),
    });
  }

  /** The addresses of the voters' objects. A joint configuration may have two. */
  get objects(): string[] {
    return Object.values(objectsOf(this.#membership.configuration));
  }

  /** Whether this member has just started or joined, and couldn't serve alone yet. A rolling update must not stop the other half then. */
  get awaitsRenewal(): boolean {
    const { facts } = this;
    if (!this.#isInUse || facts === undefined) {
      // A member that is ready stays so. Only a learner has its first vote still to come.
      if (isVoter(this.#membership.configuration, this.options.memberId))
        this.#awaitsRenewalUntil = -Infinity;
      return false;
    }
    const isLeftOut = facts.half?.includes(hexId(this.options.memberId)) === false;
    const isAwaited = isLeftOut || ["unknown", "changing", "none"].includes(facts.state);
    const now = this.dependencies.clock.now();
    this.#awaitsRenewalUntil ??= now + RENEWAL_TIMEOUTS * this.options.electionTimeoutMs;
    // A store that is down would keep this member from ever being ready.
    if (!isAwaited || facts.failure !== undefined) this.#awaitsRenewalUntil = -Infinity;
    return now < this.#awaitsRenewalUntil;
  }

  /** Whether the voters have an object, or are about to get one. */
  get #isInUse(): boolean {
    const { witness, configuration } = this.#membership;
    return (witness?.address ?? "") !== "" && configuration.incoming.length % 2 === 0;
  }

  start(): void {
    this.#messages.open();
    this.#warnOfIgnoredFlag();
  }

  #warnOfIgnoredFlag(): void {
    const [given, stored] = [this.options.address, this.#membership.witness?.address];
    if (given !== undefined && stored !== undefined && given !== stored)
      this.dependencies.logger.warn("--witness has no effect, because the cluster has another setting", {
        witness: stored || "none",
        remedy: "Change the flag, or the cluster's setting with `quorate witness set`.",
      });
  }

  stop(): void {
    this.#messages.close();
    this.#stores[Symbol.dispose]();
  }

  tick(): void {
    this.changes.tick();
    const { witness } = this.#membership;
    if (witness === undefined) return;
    if (mayDeleteFormerObjects(witness, this.dependencies.status()))
      this.#formerObjects.delete(witness.formerObjects);
  }

  membershipApplied(membership: Membership): void {
    const hasMoved = membership.witness?.address !== this.#membership.witness?.address;
    this.#membership = membership;
    if (hasMoved) this.#warnOfIgnoredFlag();
    this.answers.configured(membership.configuration);
  }

  /** Runs `handOver`, and around it lets the other voters get ready to go on without this one. */
  async leave(handOver: () => Promise<void>): Promise<void> {
    const leads = (): boolean => this.dependencies.status().role === "leader";
    await this.#awaitConsent();
    const hasLed = leads();
    await handOver();
    if (hasLed && !leads()) await this.#awaitConsent();
  }

  async #awaitConsent(): Promise<void> {
    const { clock, status } = this.dependencies;
    const { memberId: member, electionTimeoutMs } = this.options;
    const deadline = clock.now() + STOP_TIMEOUTS * electionTimeoutMs;
    while (this.#isInUse && this.facts !== undefined && clock.now() < deadline) {
      const { leader } = status();
      if (leader === undefined) return;
      const answer = await this.#messages.ask(leader, { kind: "witness-stop", member }, electionTimeoutMs);
      if (answer?.mayStop !== false) return;
      await pause(POLL_MS, clock);
    }
  }

  async #answer(question: WitnessQuestion): Promise<WitnessAnswer> {
    if (question.kind === "witness-stop") return { mayStop: this.#mayStop(question.member) };
    return await this.#stores
      .at(question.object, (store, name, signal) => contend(store, name, question.halves, signal))
      .then(
        (contest) => ({ contest }),
        (error: unknown) => ({ failure: messageOf(error) }),
      );
  }

  #mayStop(member: MemberId): boolean {
    const status = this.dependencies.status();
    if (status.role !== "leader" || !status.established) return false;
    if (member !== status.memberId) this.dependencies.raft.tell({ kind: "member-stops", member });
    const verdict = judgeStop(member, status);
    this.changes.tick(verdict === "renew");
    return verdict === "go" && !this.changes.isRunning;
  }
}
