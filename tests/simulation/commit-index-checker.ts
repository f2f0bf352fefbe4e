import type { ActorRef } from "@quorate/base";
import type { MemberId, Message } from "@quorate/raft";
import type { InboundMessage } from "@quorate/transport";
import { decodePeerEnvelope } from "@quorate/wire";
import { HistoryViolation } from "../consistency/checkers/violation";
import type { LogWriterMessage } from "../../services/raft-node/src/messages/log-writer-messages";
import type { RaftNode } from "../../services/raft-node/src/raft-node";
import type { SimulatedStart } from "./simulated-start";
import type { ApplierMessage } from "../../services/raft-node/src/messages/applier-messages";

/**
 * Checks the commit index of one process of a member. It may only include entries that its log had recorded
 * as committed at the start, that a leader has confirmed since, or that it has committed as a leader. Without
 * this check, a mistake would only show with other entries at these indexes, which needs several faults.
 */
export class CommitIndexChecker {
  #confirmedTo: number;
  /**
   * The index up to which the member's log can match that of the newest leader from which it has received an
   * append.
   */
  #leaderMatch = { term: 0, index: 0 };
  /** The newest term in which it has voted for itself. */
  #ownTerm = 0;

  constructor(
    private readonly options: { readonly name: string; readonly memberId: MemberId },
    private readonly start: Pick<SimulatedStart, "log" | "state" | "decision">,
    private readonly dependencies: { readonly node: () => Pick<RaftNode, "status"> },
  ) {
    this.#confirmedTo = Math.max(start.decision.hardState.commit, start.log.start.compacted.index);
  }

  onReceive({ subject, payload }: InboundMessage): void {
    if (!subject.includes(".raft.")) return;
    const { clusterId, messages } = decodePeerEnvelope(payload);
    // Ignores messages of foreign clusters, as the member does.
    if (clusterId === this.start.log.start.identity.clusterId)
      messages.forEach((message) => this.#onMessage(message));
  }

  /** Observes messages to the log thread. */
  logWriter(channel: ActorRef<LogWriterMessage>): ActorRef<LogWriterMessage> {
    return {
      tell: (message) => {
        if (message.kind === "write") {
          const { hardState, entries } = message.write;
          if (hardState?.vote === this.options.memberId) this.#ownTerm = hardState.term;
          const last = entries.at(-1);
          if (last?.term === this.#ownTerm) this.#confirm(last.index);
        }
        channel.tell(message);
      },
    };
  }

  /** Observes messages to the apply thread. */
  applier(channel: ActorRef<ApplierMessage>): ActorRef<ApplierMessage> {
    return {
      tell: (message) => {
        if (message.kind === "apply") this.expectConfirmed();
        channel.tell(message);
      },
    };
  }

  /** @throws {HistoryViolation} */
  expectConfirmed(): void {
    const { commitIndex, repairing } = this.dependencies.node().status();
    // Applied entries were committed. But while the log lacks some of them, other entries may be at their
    // indexes.
    if (!repairing) this.#confirm(this.start.state.stateMachine.position.index);
    if (commitIndex > this.#confirmedTo)
      throw new HistoryViolation(
        `${this.options.name} commits entry ${commitIndex}, but only knows that entries are committed up to ${this.#confirmedTo}`,
      );
  }

  #onMessage(message: Message): void {
    switch (message.kind) {
      case "append": {
        const { term, previous, entries, commit } = message;
        const match = previous.index + entries.length;
        if (term > this.#leaderMatch.term) this.#leaderMatch = { term, index: match };
        else if (term === this.#leaderMatch.term)
          this.#leaderMatch.index = Math.max(this.#leaderMatch.index, match);
        return this.#confirm(Math.min(commit, match));
      }
      case "heartbeat":
        if (message.term === this.#leaderMatch.term)
          this.#confirm(Math.min(message.commit, this.#leaderMatch.index));
        return;
      case "install-snapshot":
        return this.#confirm(message.snapshot.index);
      case "pre-vote":
      case "pre-vote-response":
        return this.#confirm(message.committed?.index ?? 0);
      default:
        return;
    }
  }

  #confirm(index: number): void {
    this.#confirmedTo = Math.max(this.#confirmedTo, index);
  }
}
