import { backOffMs, hexId, messageOf, utf8, type ActorRef, type Clock } from "@quorate/base";
import { includesMajority } from "@quorate/quorum";
import { isJoint, type MemberId, type RaftStatus } from "@quorate/raft";
import type { Membership, MembershipChange } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import {
  whyAddressIsInvalid,
  objectAddress,
  testStore,
  TwoWinnersError,
  WITNESS_REQUEST_MS,
  type Contender,
  type WitnessStores,
} from "@quorate/witness";
import { encodeResults, encodeRefusalResponse } from "../messages/node-responses";
import { ownMembershipChange, type RaftMessage } from "../messages/raft-messages";
import { memberNameOrId } from "../timeline/membership-events";
import type { WitnessMessages } from "./witness-messages";
import {
  mayRemoveWitness,
  planWitness,
  responsiveVoters,
  votersThatAreUp,
  type WitnessPlan,
} from "./witness-rules";

export interface WitnessChangesDependencies {
  readonly raft: ActorRef<RaftMessage>;
  readonly status: () => RaftStatus;
  readonly membership: () => Membership;
  readonly stores: WitnessStores;
  readonly messages: Pick<WitnessMessages, "query">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns a random name of letters and digits that no member has used before. */
  readonly randomName: () => string;
}

/**
 * The outcome of a change of the witness. "busy" means that nothing has failed, but the membership or the
 * leader is changing.
 */
type WitnessChangeOutcome = "done" | "busy" | { readonly failure: string };

/** The time limit for testing that a witness store lets only one of several concurrent claims win. */
const STORE_TEST_TIMEOUT_MS = 60_000;
/** How long the leader waits for its change of the witness to be applied. */
const APPLY_TIMEOUT_MS = 3000;
/**
 * The backoff after a failed change. Testing a witness store takes several hundred requests, so a test is
 * retried more slowly than the mere creation of a new object (a renewal).
 */
const BACKOFF = { renewal: { firstMs: 500, maxMs: 10_000 }, test: { firstMs: 1000, maxMs: 60_000 } };

/** Sets, moves, renews and removes the witness while this member leads, one change at a time. */
export class WitnessChanges {
  /** Why the last automatic change has failed. An operator's request gets its failure in the response. */
  failure: string | undefined;
  #changeInProgress:
    { readonly address: string; readonly outcome: Promise<WitnessChangeOutcome> } | undefined;
  /**
   * The store address and the list of voters that last passed the test of the witness store. The value is
   * kept until the change that needed the test is done, so that a retry skips the test.
   */
  #testedStoreAndVoters: string | undefined;
  /**
   * True if a voter was down during the last test of the store. That voter may be unable to write, so the
   * test is repeated before the next witness object is created.
   */
  #hasUntestedVoters = false;
  /**
   * A witness store that the test has shown to be unsafe. It is tested again only at an operator's request.
   */
  #rejectedStore: { readonly address: string; readonly why: string } | undefined;
  #consecutiveFailures = 0;
  #nextAttemptAt = -Infinity;

  /**
   * @param flagAddress The address from `--witness`. It applies until the cluster has stored a witness
   *   setting of its own.
   */
  constructor(
    private readonly flagAddress: string | undefined,
    private readonly dependencies: WitnessChangesDependencies,
  ) {}

  /** The address of the witness's store. Empty: there is no witness. */
  get address(): string {
    return this.dependencies.membership().witness?.address ?? this.flagAddress ?? "";
  }

  get isRunning(): boolean {
    return this.#changeInProgress !== undefined;
  }

  /**
   * Begins the change of the witness that is due, if any.
   *
   * @param isHurried Replaces the witness object now, without the usual wait. See {@link planWitness}.
   */
  tick(isHurried = false): void {
    const { status, membership, clock } = this.dependencies;
    const { address } = this;
    if (address === "" || this.isRunning) return;
    const plan = this.#isStableLeader()
      ? planWitness(address, membership(), status().witness, isHurried)
      : undefined;
    if (plan === undefined) this.failure = undefined;
    else if (this.#rejectedStore?.address === address) this.failure = this.#rejectedStore.why;
    // A missing majority doesn't count as a failed attempt. So the change begins without backoff as soon as
    // enough voters are back.
    else if (plan.needsObject && !this.#isMajority(responsiveVoters(status())))
      this.failure ??= "a new object needs a majority of the voters";
    else if (clock.now() >= this.#nextAttemptAt) void this.#beginChange(plan);
  }

  #isMajority(voters: readonly MemberId[]): boolean {
    return includesMajority(this.dependencies.status().configuration.incoming, (id) => voters.includes(id));
  }

  /**
   * Performs an operator's request to set or remove the witness.
   *
   * @returns The response for the gateway. If Raft can't accept the change now, this is a refusal that makes
   *   the gateway retry.
   */
  async handleRequest(address: string): Promise<Uint8Array> {
    const outcome = await this.#performRequest(address);
    if (outcome === "busy") {
      const status = this.dependencies.status();
      return encodeRefusalResponse(status.role === "leader" ? "configuration-pending" : "not-leader", status);
    }
    return encodeResults([{ ok: true, bytes: utf8(outcome === "done" ? "" : outcome.failure) }]);
  }

  async #performRequest(address: string): Promise<WitnessChangeOutcome> {
    const { status, membership } = this.dependencies;
    const failure = address === "" ? undefined : whyAddressIsInvalid(address);
    if (failure !== undefined) return { failure };
    if (this.#changeInProgress?.address === address) return await this.#changeInProgress.outcome;
    if (this.isRunning || !this.#isStableLeader()) return "busy";
    const plan = planWitness(address, membership(), status().witness);
    if (plan === undefined)
      return address === this.address
        ? "done"
        : {
            failure:
              "the cluster has no witness, but its leader tries to set one. Start the members without --witness",
          };
    if (address === "" && !mayRemoveWitness(status()))
      return {
        failure:
          "without the witness, the voters that are up would be no majority. Start or remove the others first",
      };
    return await this.#beginChange(plan);
  }

  #isStableLeader(): boolean {
    const { role, established, transferee } = this.dependencies.status();
    const { isBootstrapped, configuration } = this.dependencies.membership();
    return (
      role === "leader" &&
      established &&
      transferee === undefined &&
      isBootstrapped &&
      !isJoint(configuration)
    );
  }

  #beginChange(plan: WitnessPlan): Promise<WitnessChangeOutcome> {
    const isCurrentAddress = plan.address === this.address;
    const outcome = this.#applyPlan(plan)
      .catch((error: unknown) => {
        if (isCurrentAddress) this.#recordFailedChange(plan, error);
        return { failure: messageOf(error) };
      })
      .finally(() => (this.#changeInProgress = undefined));
    this.#changeInProgress = { address: plan.address, outcome };
    return outcome;
  }

  #recordFailedChange({ address, needsStoreTest }: WitnessPlan, error: unknown): void {
    const { clock, logger } = this.dependencies;
    const why = messageOf(error);
    if (this.failure === undefined)
      logger.warn("can't give the voters an object of the witness", { address, why });
    this.failure = why;
    this.#consecutiveFailures += 1;
    // The store has let two competing claims both succeed, which could cause a split brain. Don't test it
    // again: the fault may show only sometimes, so a later test could pass by chance.
    if (error instanceof TwoWinnersError) this.#rejectedStore = { address, why };
    const backoff = BACKOFF[needsStoreTest || this.#hasUntestedVoters ? "test" : "renewal"];
    this.#nextAttemptAt = clock.now() + backOffMs(backoff, this.#consecutiveFailures);
  }

  async #applyPlan({ address, needsStoreTest, needsObject }: WitnessPlan): Promise<WitnessChangeOutcome> {
    const { membership, logger } = this.dependencies;
    const storeAndVoters = (): string => `${address} ${membership().configuration.incoming.join()}`;
    const plannedStoreAndVoters = storeAndVoters();
    if (
      (needsStoreTest || this.#hasUntestedVoters) &&
      address !== "" &&
      this.#testedStoreAndVoters !== plannedStoreAndVoters
    ) {
      await this.#testWitnessStore(address);
      this.#testedStoreAndVoters = plannedStoreAndVoters;
    }
    // An operator may move the witness to another store while half of the voters serve alone. So a requested
    // move needs no majority. The serving half then claims the new object at once, and that object provides
    // no fault tolerance.
    const isRequestedMove = address !== this.address;
    const witnessKey = needsObject ? await this.#createWitnessObject(address, !isRequestedMove) : undefined;
    const change = { kind: "witness", address, ...(witnessKey && { object: witnessKey }) } as const;
    const outcome = storeAndVoters() === plannedStoreAndVoters ? await this.#propose(change) : "refused";
    // Delete the new object only after a definite refusal. If the outcome is unknown, the change may have
    // been applied. The cluster would then be in a joint configuration whose object is missing, and could
    // leave it only with a majority.
    if (outcome === "refused" && witnessKey !== undefined)
      this.dependencies.stores.delete(witnessKey).catch(() => undefined);
    if (outcome !== "applied") return "busy";
    let logMessage = "the witness is renewed";
    if (address === "") logMessage = "the witness is removed";
    else if (needsStoreTest) logMessage = "the witness is set";
    logger.info(logMessage, { address });
    this.#rejectedStore = undefined;
    this.#testedStoreAndVoters = undefined;
    this.failure = undefined;
    this.#consecutiveFailures = 0;
    this.#nextAttemptAt = -Infinity;
    return "done";
  }

  async #testWitnessStore(address: string): Promise<void> {
    const { stores, status, membership } = this.dependencies;
    const contenders = votersThatAreUp(status()).map((voter) => this.#createContender(voter, address));
    const testObjectPrefix = `${this.#newObjectName()}-test`;
    await stores.use(
      address,
      (store, signal) => testStore(store, testObjectPrefix, contenders, signal),
      STORE_TEST_TIMEOUT_MS,
    );
    this.#hasUntestedVoters = contenders.length < membership().configuration.incoming.length;
  }

  /**
   * Returns a voter's participant in the test of the witness store. Its `contend` method asks that voter to
   * try to claim a test object.
   */
  #createContender(voter: MemberId, address: string): Contender {
    const { messages, membership } = this.dependencies;
    const name = memberNameOrId(membership(), voter);
    return {
      name,
      contend: async (objectName, halves) => {
        const query = { kind: "witness-race", object: objectAddress(address, objectName), halves } as const;
        const response = await messages.query(voter, query, WITNESS_REQUEST_MS + 1000);
        if (response?.contest !== undefined) return response.contest;
        throw new Error(
          response === undefined
            ? `${name} doesn't answer about the store. It has stopped, or is overloaded`
            : `${name} can't use the store: ${response.failure}`,
        );
      },
    };
  }

  /**
   * Creates a new witness object, and returns its key.
   *
   * @param needsMajority A majority of the voters must see the object. If a network share isn't mounted at
   *   the leader, the object would otherwise be on the leader's own disk.
   */
  async #createWitnessObject(address: string, needsMajority: boolean): Promise<string> {
    const { stores, status } = this.dependencies;
    const name = this.#newObjectName();
    await stores.use(address, async (store, signal) => {
      // Only reading the object back shows whether the creation worked, because a retried create request
      // finds that its own object already exists.
      await store.create(name, signal);
      if ((await store.read(name, signal)).kind !== "open")
        throw new Error("the store doesn't return an object that was just created");
    });
    const witnessKey = objectAddress(address, name);
    if (!needsMajority) return witnessKey;
    const responsiveVoterIds = responsiveVoters(status());
    const faults = await Promise.all(
      responsiveVoterIds.map((voter) => this.#checkVisibility(this.#createContender(voter, address), name)),
    );
    if (this.#isMajority(responsiveVoterIds.filter((_, index) => faults[index] === undefined)))
      return witnessKey;
    stores.delete(witnessKey).catch(() => undefined);
    throw new Error(faults.filter((why) => why !== undefined).join("; ") || "a voter has stopped answering");
  }

  #checkVisibility(voter: Contender, name: string): Promise<string | undefined> {
    const notVisibleMessage = `${voter.name} can't see the leader's new object. Check that the store is mounted and the same on all voters`;
    return voter
      .contend(name, [])
      .then(({ isMissing }) => (isMissing ? notVisibleMessage : undefined), messageOf);
  }

  #newObjectName(): string {
    const { membership, randomName } = this.dependencies;
    return `quorate-witness-${hexId(membership().clusterId)}-${randomName()}`;
  }

  #propose(change: MembershipChange): Promise<"applied" | "refused" | "unknown"> {
    const { raft, clock } = this.dependencies;
    return new Promise((resolve) => {
      const timer = clock.setTimer(APPLY_TIMEOUT_MS, () => resolve("unknown"));
      raft.tell(
        ownMembershipChange(change, (isApplied) => {
          timer.cancel();
          resolve(isApplied ? "applied" : "refused");
        }),
      );
    });
  }
}
