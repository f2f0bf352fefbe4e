import { backOffMs, hexId, messageOf, utf8, type ActorRef, type Clock } from "@quorate/base";
import { includesMajority } from "@quorate/quorum";
import { isJoint, type MemberId, type RaftStatus } from "@quorate/raft";
import type { Membership, MembershipChange } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import {
  addressProblem,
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

/** "busy": nothing has failed, but the members or their leader are changing. */
type Outcome = "done" | "busy" | { readonly failure: string };

const TEST_TIMEOUT_MS = 60_000;
/** How long the leader waits for its own entries to be applied. */
const APPLY_TIMEOUT_MS = 3000;
/** A test costs some hundred requests, so it is repeated more slowly than a renewal. */
const BACKOFF = { renewal: { firstMs: 500, maxMs: 10_000 }, test: { firstMs: 1000, maxMs: 60_000 } };

/** Sets, moves, renews and removes the witness while this member leads, one change at a time. */
export class WitnessChanges {
  /** Why the last automatic change has failed. An operator's request gets its failure in the response. */
  failure: string | undefined;
  #running: { readonly address: string; readonly outcome: Promise<Outcome> } | undefined;
  /** The store and the voters of the last test that has passed, while their change isn't done. */
  #tested: string | undefined;
  /** A voter was down during the last test. It may be unable to write, so the next renewal tests again. */
  #hasUntestedVoters = false;
  /**
   * A store that has failed its test in a way that rules it out. Only an operator's request tests it again.
   */
  #rejectedStore: { readonly address: string; readonly why: string } | undefined;
  #failures = 0;
  #nextAttemptAt = -Infinity;

  /** @param flagAddress The address of `--witness`. It counts until the cluster has a setting of its own. */
  constructor(
    private readonly flagAddress: string | undefined,
    private readonly dependencies: WitnessChangesDependencies,
  ) {}

  /** The address of the witness's store. Empty: there is no witness. */
  get address(): string {
    return this.dependencies.membership().witness?.address ?? this.flagAddress ?? "";
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  /** Begins the change that is due, if any. See {@link planWitness} for `isHurried`. */
  tick(isHurried = false): void {
    const { status, membership, clock } = this.dependencies;
    const { address } = this;
    if (address === "" || this.isRunning) return;
    const plan = this.#isSettled()
      ? planWitness(address, membership(), status().witness, isHurried)
      : undefined;
    if (plan === undefined) this.failure = undefined;
    else if (this.#rejectedStore?.address === address) this.failure = this.#rejectedStore.why;
    // This is no failed attempt, so the change begins as soon as the others are back.
    else if (plan.needsObject && !this.#isMajority(responsiveVoters(status())))
      this.failure ??= "a new object needs a majority of the voters";
    else if (clock.now() >= this.#nextAttemptAt) void this.#begin(plan);
  }

  #isMajority(voters: readonly MemberId[]): boolean {
    return includesMajority(this.dependencies.status().configuration.incoming, (id) => voters.includes(id));
  }

  /**
   * Performs an operator's request to set or remove the witness.
   *
   * @returns The response for the gateway, which repeats a request that Raft would refuse now.
   */
  async handleRequest(address: string): Promise<Uint8Array> {
    const outcome = await this.#performRequest(address);
    if (outcome === "busy") {
      const status = this.dependencies.status();
      return encodeRefusalResponse(status.role === "leader" ? "configuration-pending" : "not-leader", status);
    }
    return encodeResults([{ ok: true, bytes: utf8(outcome === "done" ? "" : outcome.failure) }]);
  }

  async #performRequest(address: string): Promise<Outcome> {
    const { status, membership } = this.dependencies;
    const failure = address === "" ? undefined : addressProblem(address);
    if (failure !== undefined) return { failure };
    if (this.#running?.address === address) return await this.#running.outcome;
    if (this.isRunning || !this.#isSettled()) return "busy";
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
    return await this.#begin(plan);
  }

  #isSettled(): boolean {
    const { role, established, transferee } = this.dependencies.status();
    const { isBootstrapped: founded, configuration } = this.dependencies.membership();
    return role === "leader" && established && transferee === undefined && founded && !isJoint(configuration);
  }

  #begin(plan: WitnessPlan): Promise<Outcome> {
    const isCurrentAddress = plan.address === this.address;
    const outcome = this.#change(plan)
      .catch((error: unknown) => {
        if (isCurrentAddress) this.#failed(plan, error);
        return { failure: messageOf(error) };
      })
      .finally(() => (this.#running = undefined));
    this.#running = { address: plan.address, outcome };
    return outcome;
  }

  #failed({ address, needsTest }: WitnessPlan, error: unknown): void {
    const { clock, logger } = this.dependencies;
    const why = messageOf(error);
    if (this.failure === undefined)
      logger.warn("can't give the voters an object of the witness", { address, why });
    this.failure = why;
    this.#failures += 1;
    // A store that fails only some races would pass one of many tests.
    if (error instanceof TwoWinnersError) this.#rejectedStore = { address, why };
    const pauses = BACKOFF[needsTest || this.#hasUntestedVoters ? "test" : "renewal"];
    this.#nextAttemptAt = clock.now() + backOffMs(pauses, this.#failures);
  }

  async #change({ address, needsTest, needsObject }: WitnessPlan): Promise<Outcome> {
    const { membership, logger } = this.dependencies;
    const storeAndVoters = (): string => `${address} ${membership().configuration.incoming.join()}`;
    const planned = storeAndVoters();
    if ((needsTest || this.#hasUntestedVoters) && address !== "" && this.#tested !== planned) {
      await this.#test(address);
      this.#tested = planned;
    }
    // An operator may move the witness of a half that serves alone. That object is claimed at once, and so
    // never provides fault tolerance.
    const isRequestedMove = address !== this.address;
    const object = needsObject ? await this.#create(address, !isRequestedMove) : undefined;
    const change = { kind: "witness", address, ...(object && { object }) } as const;
    const outcome = storeAndVoters() === planned ? await this.#propose(change) : "refused";
    // After an unknown outcome the object stays. A joint configuration with a missing object would need a
    // majority to end.
    if (outcome === "refused" && object !== undefined)
      this.dependencies.stores.delete(object).catch(() => undefined);
    if (outcome !== "applied") return "busy";
    let text = "the witness is renewed";
    if (address === "") text = "the witness is removed";
    else if (needsTest) text = "the witness is set";
    logger.info(text, { address });
    this.#rejectedStore = undefined;
    this.#tested = undefined;
    this.failure = undefined;
    this.#failures = 0;
    this.#nextAttemptAt = -Infinity;
    return "done";
  }

  async #test(address: string): Promise<void> {
    const { stores, status, membership } = this.dependencies;
    const contenders = votersThatAreUp(status()).map((voter) => this.#contender(voter, address));
    const prefix = `${this.#newName()}-test`;
    await stores.use(
      address,
      (store, signal) => testStore(store, prefix, contenders, signal),
      TEST_TIMEOUT_MS,
    );
    this.#hasUntestedVoters = contenders.length < membership().configuration.incoming.length;
  }

  #contender(voter: MemberId, address: string): Contender {
    const { messages, membership } = this.dependencies;
    const name = memberNameOrId(membership(), voter);
    return {
      name,
      contend: async (object, halves) => {
        const question = { kind: "witness-race", object: objectAddress(address, object), halves } as const;
        const response = await messages.query(voter, question, WITNESS_REQUEST_MS + 1000);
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
  async #create(address: string, needsMajority: boolean): Promise<string> {
    const { stores, status } = this.dependencies;
    const name = this.#newName();
    await stores.use(address, async (store, signal) => {
      // Only the read shows whether it has worked: a request that was repeated finds its own object.
      await store.create(name, signal);
      if ((await store.read(name, signal)).kind !== "open")
        throw new Error("the store doesn't return an object that was just created");
    });
    const object = objectAddress(address, name);
    if (!needsMajority) return object;
    const up = responsiveVoters(status());
    const faults = await Promise.all(
      up.map((voter) => this.#checkVisibility(this.#contender(voter, address), name)),
    );
    if (this.#isMajority(up.filter((_, index) => faults[index] === undefined))) return object;
    stores.delete(object).catch(() => undefined);
    throw new Error(faults.filter((why) => why !== undefined).join("; ") || "a voter has stopped answering");
  }

  #checkVisibility(voter: Contender, name: string): Promise<string | undefined> {
    const unseen = `${voter.name} can't see the leader's new object. Check that the store is mounted and the same on all voters`;
    return voter.contend(name, []).then(({ isMissing }) => (isMissing ? unseen : undefined), messageOf);
  }

  #newName(): string {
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
