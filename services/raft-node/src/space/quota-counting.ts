import type { ActorRef } from "@quorate/base";
import type { Term } from "@quorate/raft";
import type { StoreCondition } from "@quorate/state-machine";
import { decodeNodeAnswer, encodeCommandBatch, encodeQuotaCommand } from "@quorate/wire";
import type { RaftMessage } from "../messages/raft-messages";

/**
 * Has the keys of a large prefix counted after it got a quota. The steps go through the log, so all members have the same count at each
 * entry. Only one is under way at a time, so the writes of clients get in between.
 */
export class QuotaCounting {
  /** The term in which a step is under way. */
  #proposedIn: Term | undefined;

  /** @param leading The term and the condition of the store, while this member leads. */
  constructor(
    private readonly raft: ActorRef<RaftMessage>,
    private readonly leading: () => { readonly term: Term; readonly condition: StoreCondition } | undefined,
  ) {}

  /** Proposes the next step, if one is due. */
  step(): void {
    const { term, condition } = this.leading() ?? {};
    if (term === undefined || term === this.#proposedIn || condition?.isCountingQuotas !== true) return;
    this.#proposedIn = term;
    const answer = (bytes: Uint8Array): void => {
      if (this.#proposedIn === term) this.#proposedIn = undefined;
      if (decodeNodeAnswer(bytes).kind !== "refused") this.step();
    };
    const data = encodeCommandBatch([{ kind: "quota", bytes: encodeQuotaCommand({ action: "count" }) }]);
    this.raft.tell({ kind: "propose", expectedTerm: term, data, requester: { answer, span: undefined } });
  }
}
