import { EMPTY_BYTES, decodeUtf8, type Clock } from "@quorate/base";
import { decodeMessage, quorate } from "@quorate/protocol";
import type { ApiMethod } from "../../call/api-method";
import { definiteFailure } from "../../call/request-failure";
import type { CallOutcome } from "../../call/routed-call";
import type { LeaderRequests } from "../../routing/leader-requests";
import type { ApiCalls } from "../api-calls";

const { SetWitnessRequest } = quorate.api.v1;

/**
 * The timeout for changing the witness (the external tie-breaker store). The leader first tests the new
 * store, and this timeout is longer than that test may take. The usual request timeout would be too short for
 * a distant store.
 */
const WITNESS_CHANGE_TIMEOUT_MS = 90_000;

/** Forwards requests to set or remove the witness (the external tie-breaker store) to the leader. */
export class WitnessApi {
  constructor(
    private readonly calls: ApiCalls,
    private readonly leaderRequests: LeaderRequests,
    private readonly clock: Clock,
  ) {}

  readonly set: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const { address } = decodeMessage("SetWitnessRequest", SetWitnessRequest, bytes);
      // An empty address is rejected, because the leader would interpret it as a request to remove the
      // witness.
      if (address === "") return done(toRefusalOutcome("the address of the witness is missing"));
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
            : toRefusalOutcome(decodeUtf8(outcome.bytes)),
        );
      },
    );
  }
}

function toRefusalOutcome(reason: string): CallOutcome {
  return { kind: "failed", failure: definiteFailure("witness-refused", reason) };
}
