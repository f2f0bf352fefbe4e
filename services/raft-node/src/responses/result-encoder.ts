import type { ResponseOp } from "@quorate/mvcc";
import type { Term } from "@quorate/raft";
import type { CommandOutcome } from "@quorate/state-machine";
import {
  isLargeResponse,
  type RespondAs,
  type RangeResult,
  type ResponseEncoder,
  type Result,
} from "@quorate/wire";
import type { PartEncoder } from "./part-encoder";
import { encodeOutcome, encodeRead, type FinishedRead } from "./results";

/** The values for a response's header: the member id to report (`answerAs`), and the Raft term. */
export interface ResponseContext {
  readonly answerAs: RespondAs;
  readonly raftTerm: Term;
}

/** The size above which the gateway fetches a response in parts. */
const LARGE_RESPONSE_BYTES = 1024 * 1024;

/**
 * Encodes the results of commands and reads. A small response is encoded at once. For a large one, the result
 * has only the header, and the gateway fetches the rest in parts.
 */
export class ResultEncoder {
  /**
   * @param parts Encodes large responses in parts. Without this encoder, every outcome must have all its
   *   key-values in memory.
   */
  constructor(
    private readonly encoder: ResponseEncoder,
    private readonly parts?: PartEncoder,
  ) {}

  encodeCommand(outcome: CommandOutcome, { answerAs, raftTerm }: ResponseContext): Result {
    const encoder = this.encoder.forMember(answerAs);
    return this.#encodeIfLarge(outcome, encoder, raftTerm) ?? encodeOutcome(encoder, outcome, raftTerm);
  }

  encodeRead(outcome: FinishedRead, { answerAs, raftTerm }: ResponseContext): Result | RangeResult {
    const encoder = this.encoder.forMember(answerAs);
    return this.#encodeIfLarge(outcome, encoder, raftTerm) ?? encodeRead(encoder, outcome, raftTerm);
  }

  #encodeIfLarge(
    outcome: CommandOutcome | FinishedRead,
    encoder: ResponseEncoder,
    raftTerm: Term,
  ): Result | undefined {
    const largeResponse = findLargeResponse(outcome);
    if (largeResponse === undefined || this.parts === undefined) return undefined;
    return {
      ok: true,
      bytes: encoder.compact(largeResponse.response, raftTerm),
      large: this.parts.openResponse(largeResponse),
    };
  }
}

function findLargeResponse(outcome: CommandOutcome | FinishedRead): ResponseOp | undefined {
  if (!outcome.ok) return undefined;
  const response = "kind" in outcome ? outcome : outcome.response;
  switch (response.kind) {
    case "txn":
    case "delete-range":
      return isLargeResponse(response, LARGE_RESPONSE_BYTES) ? response : undefined;
    case "put":
    case "range":
      return response.response.unread === undefined ? undefined : response;
    default:
      return undefined;
  }
}
