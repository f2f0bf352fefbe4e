import { EMPTY_BYTES, decodeUtf8, type Clock } from "@quorate/base";
import { decodeMessage, quorate } from "@quorate/protocol";
import type { ApiMethod } from "../../call/api-method";
import { definiteFailure } from "../../call/request-failure";
import type { CallOutcome } from "../../call/routed-call";
import type { LeaderRequests } from "../../routing/leader-requests";
import type { ApiCalls } from "../api-calls";

const { SetWitnessRequest } = quorate.api.v1;

/**
 * The timeout for a change of the witness. It is longer than the leader's test of the witness store may take.
 * The usual request timeout would be too short for a distant store.
 */
const WITNESS_CHANGE_TIMEOUT_MS = 90_000;

/** Passes changes of the witness to the leader. */
export class WitnessApi {
  constructor(
    private readonly calls: ApiCalls,
    private readonly leaderRequests: LeaderRequests,
    private readonly clock: Clock,
  ) {}

  readonly set: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const { address } = decodeMessage("SetWitnessRequest", SetWitnessRequest, bytes);
      // To the leader, an empty address means a removal.
      if (address === "") return done(refused("the address of the witness is missing"));
      this.#sendToLeader(address, context.timeoutMs, done);
    });

  readonly remove: ApiMethod = (_bytes, context, done) =>
    this.calls.runChecked(context, done, () => this.#sendToLeader("", context.timeoutMs, done));

  #sendToLeader(address: string, timeoutMs: number, done: (outcome: CallOutcome) => void): void {
    const deadline = this.clock.now() + Math.min(timeoutMs, WITNESS_CHANGE_TIMEOUT_MS);
    this.leaderRequests.send(
      { operation: { kind: "witness", address }, skipHealthCheck: false },
      { deadline },
      (outcome) => {
        if (outcome.kind === "failed") return done(outcome);
        done(
          outcome.bytes.length === 0
            ? { kind: "ok", bytes: EMPTY_BYTES }
            : refused(decodeUtf8(outcome.bytes)),
        );
      },
    );
  }
}

function refused(reason: string): CallOutcome {
  return { kind: "failed", failure: definiteFailure("witness-refused", reason) };
}
