import type { ResponseOp } from "@quorate/mvcc";
import type { Term } from "@quorate/raft";
import type { CommandOutcome } from "@quorate/state-machine";
import {
  isLargeResponse,
  type AnswerAs,
  type RangeResult,
  type ResponseEncoder,
  type Result,
} from "@quorate/wire";
import type { PartEncoder } from "./part-encoder";
import { encodeOutcome, encodeRead, type FinishedRead } from "./results";

/** The request that is answered. */
export interface AnswerFor {
  readonly answerAs: AnswerAs;
  readonly raftTerm: Term;
}

/** The gateway fetches a larger response in parts. */
const LARGE_ANSWER_BYTES = 1024 * 1024;

/** Encodes the results of commands and reads. Small ones are encoded at once. Of a large one, the result has only the header. */
export class AnswerEncoder {
  /** @param parts Default: no response is sent in parts, so none may have unread key-values. */
  constructor(
    private readonly encoder: ResponseEncoder,
    private readonly parts?: PartEncoder,
  ) {}

  outcome(outcome: CommandOutcome, { answerAs, raftTerm }: AnswerFor): Result {
    const encoder = this.encoder.as(answerAs);
    return this.#large(outcome, encoder, raftTerm) ?? encodeOutcome(encoder, outcome, raftTerm);
  }

  read(outcome: FinishedRead, { answerAs, raftTerm }: AnswerFor): Result | RangeResult {
    const encoder = this.encoder.as(answerAs);
    return this.#large(outcome, encoder, raftTerm) ?? encodeRead(encoder, outcome, raftTerm);
  }

  #large(
    outcome: CommandOutcome | FinishedRead,
    encoder: ResponseEncoder,
    raftTerm: Term,
  ): Result | undefined {
    const large = largeResponseOf(outcome);
    if (large === undefined || this.parts === undefined) return undefined;
    return {
      ok: true,
      bytes: encoder.compact(large.response, raftTerm),
      large: this.parts.openResponse(large),
    };
  }
}

function largeResponseOf(outcome: CommandOutcome | FinishedRead): ResponseOp | undefined {
  if (!outcome.ok) return undefined;
  const answer = "kind" in outcome ? outcome : outcome.response;
  switch (answer.kind) {
    case "txn":
    case "delete-range":
      return isLargeResponse(answer, LARGE_ANSWER_BYTES) ? answer : undefined;
    case "put":
    case "range":
      return answer.response.unread === undefined ? undefined : answer;
    default:
      return undefined;
  }
}
