import { hexId, messageOf, type ActorRef } from "@quorate/base";
import type { Configuration, MemberId, ObjectState } from "@quorate/raft";
import type { Logger } from "@quorate/service";
import { claimObject, type StoredObject, type WitnessStores } from "@quorate/witness";
import type { RaftMessage } from "../messages/raft-messages";

/** What this member has last heard of an object. */
export interface Seen {
  /** A failure leaves it as it was. */
  readonly object?: StoredObject | undefined;
  /** Why the last request has failed. */
  readonly failure?: string | undefined;
  /** Counts the requests, because answers may overtake each other. */
  readonly request: number;
}

/** Reads and claims objects for Raft, and remembers the answers for reports. */
export class WitnessAnswers {
  readonly #seen = new Map<string, Seen>();
  #requests = 0;

  constructor(
    private readonly dependencies: {
      readonly stores: WitnessStores;
      readonly raft: ActorRef<RaftMessage>;
      readonly logger: Logger;
    },
  ) {}

  seen(object: string): Seen | undefined {
    return this.#seen.get(object);
  }

  configured({ incomingObject, outgoingObject }: Configuration): void {
    for (const object of this.#seen.keys())
      if (object !== incomingObject && object !== outgoingObject) this.#seen.delete(object);
  }

  /** Carries out the effect `ask-witness`. */
  async ask(object: string, half: readonly MemberId[] | undefined): Promise<void> {
    const { stores, raft } = this.dependencies;
    const request = (this.#requests += 1);
    const outcome: Omit<Seen, "request"> = await stores
      .at(object, (store, name, signal) =>
        half ? claimObject(store, name, half, signal) : store.read(name, signal),
      )
      .then(
        (found) => ({ object: found, failure: undefined }),
        (error: unknown) => ({ failure: messageOf(error) }),
      );
    raft.tell({
      kind: "witness-answered",
      object,
      state: (outcome.object ?? { kind: "unknown" }) as ObjectState,
    });
    const before = this.#seen.get(object);
    const isOvertaken = request < (before?.request ?? 0) && outcome.object?.kind !== "claimed";
    if (isOvertaken || (before?.object?.kind === "claimed" && outcome.object?.kind === "open")) return;
    this.#seen.set(object, { ...before, ...outcome, request });
    this.#log(object, before, outcome);
  }

  #log(object: string, before: Seen | undefined, { object: found, failure }: Omit<Seen, "request">): void {
    const { logger } = this.dependencies;
    if (failure !== undefined && before?.failure === undefined)
      logger.warn("can't reach the witness", { object, why: failure });
    if (failure === undefined && before?.failure !== undefined)
      logger.info("the witness answers again", { object });
    if (found?.kind === "claimed" && before?.object?.kind !== "claimed")
      logger.warn("half of the voters have claimed the witness, and serve without the others", {
        half: found.half.map(hexId).join(" "),
      });
  }
}
