import { type ActorRef, binaryString } from "@quorate/base";
import type { Entry, LogIndex, Term } from "@quorate/raft";
import type { InboundMessage } from "@quorate/transport";
import { decodeProposeRequest, decodeNodeResponse, decodeRawCommandBatch } from "@quorate/wire";
import { HistoryViolation } from "../consistency/checkers/violation";
import type { LogWriterMessage } from "../../services/raft-node/src/messages/log-writer-messages";
import type { CheckedMember } from "./checked-member";

interface Proposal {
  readonly expectedTerm: Term;
  /** Its index in the log, if it was appended. */
  index: LogIndex | undefined;
}

/**
 * Checks the fate of proposals from gateways to one process of a member. A proposal may only be accepted in
 * the term that it was made for, so a delayed one has no effect. It may only be reported as superseded after
 * another entry was committed in its place: before that, another member may still commit it.
 */
export class ProposalChecker {
  /** Proposals with equal content. A gateway that was refused proposes the same again for a later term. */
  readonly #byBatch = new Map<string, Proposal[]>();
  readonly #byReply = new Map<string, Proposal>();

  constructor(private readonly member: Pick<CheckedMember, "name" | "id" | "node">) {}

  onReceive({ subject, payload, reply }: InboundMessage): void {
    if (reply === undefined || !subject.endsWith(".propose")) return;
    const { expectedTerm, batch } = decodeProposeRequest(payload);
    const proposal: Proposal = { expectedTerm, index: undefined };
    const key = binaryString(batch);
    this.#byBatch.set(key, [...(this.#byBatch.get(key) ?? []), proposal]);
    this.#byReply.set(reply, proposal);
  }

  /**
   * Checks a message that the process publishes.
   *
   * @throws {HistoryViolation}
   */
  onPublish(subject: string, payload: Uint8Array): void {
    const index = this.#byReply.get(subject)?.index;
    if (index === undefined) return;
    const response = decodeNodeResponse(payload);
    const isSuperseded = response.kind === "refused" && response.refusal.reason === "superseded";
    if (isSuperseded && index > this.member.node!.status().commitIndex)
      this.#violated(`reports a proposal as superseded although nothing is committed at ${index}`);
  }

  /** Observes messages to the log thread. */
  logWriter(channel: ActorRef<LogWriterMessage>): ActorRef<LogWriterMessage> {
    return {
      tell: (message) => {
        if (message.kind === "write") this.#writes(message.write.entries);
        channel.tell(message);
      },
    };
  }

  /** Entries that it writes as a follower were proposed to another member, even if they look the same. */
  #writes(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    const status = this.member.node?.status();
    if (status?.leader !== this.member.id) return;
    for (const { term, index, type, data } of entries) {
      if (type !== "command" || term !== status.term) continue;
      const proposals = this.#byBatch.get(binaryString(data));
      if (proposals === undefined) continue; // a command of the leader itself
      const accepted = proposals.find((proposal) => proposal.expectedTerm === term);
      if (accepted === undefined && isCompaction(data)) continue; // also a command of the leader itself
      if (accepted === undefined)
        this.#violated(`accepts in term ${term} a proposal for term ${proposals[0]!.expectedTerm}`);
      accepted.index ??= index;
    }
  }

  #violated(what: string): never {
    throw new HistoryViolation(`${this.member.name} ${what}`);
  }
}

/** A leader compacts by itself too, and its command looks like a client's. */
function isCompaction(data: Uint8Array): boolean {
  return decodeRawCommandBatch(data).every(({ kind }) => kind === "compact");
}
