import { encodeAlarmRequest, hasQuotaMarginFlag, tryDecode } from "@quorate/protocol";
import type { Term } from "@quorate/raft";
import type { Alarm, AlarmRequest, StoreCondition } from "@quorate/state-machine";
import {
  decodeNodeResponse,
  decodeRawCommandBatch,
  encodeCommandBatch,
  type RawCommand,
} from "@quorate/wire";
import type { Requester } from "../messages/raft-messages";
import { encodeResults } from "../messages/node-responses";

/** The data of a proposed entry, and the requester that waits for its response. */
export interface ProposedEntry {
  readonly data: Uint8Array;
  readonly requester: Requester;
}

/** What the leader knows when a proposal arrives. */
export interface LeaderState {
  readonly term: Term;
  readonly lastIndex: number;
  readonly appliedIndex: number;
  /** The store's size and alarms as of `appliedIndex`. */
  readonly condition: StoreCondition;
}

/**
 * Lets the workers of a queue write while NOSPACE is active, because a queue that has filled the store can
 * shrink only through their writes. The client library marks their requests.
 *
 * The leader rewrites the proposal: it deactivates the alarm before each marked request, and activates the
 * alarm again after it. An entry is applied as a whole, so no client sees the alarm missing, and the state
 * machine needs no rule for it.
 */
export class QuotaMargin {
  #term: Term | undefined;
  /** True if the last proposal may change the alarms. */
  #mayChangeAlarms = false;
  /** Until this index is applied, the applied alarms may differ from those at the end of the log. */
  #alarmsKnownFrom = 0;

  /**
   * @param bytes Workers may pass the alarm while the store holds from `min` to `max` bytes. An alarm in a
   *   smaller store may have been raised by an operator, and must stop the workers too.
   */
  constructor(private readonly bytes: { readonly min: number; readonly max: number }) {}

  /**
   * Rewrites a proposal if one of its requests may use the margin. Every proposal must pass through this
   * method.
   *
   * @returns The entry to propose, which is `proposed` unless it was rewritten.
   */
  admit(proposed: ProposedEntry, { term, lastIndex, appliedIndex, condition }: LeaderState): ProposedEntry {
    if (this.#mayChangeAlarms || term !== this.#term) this.#alarmsKnownFrom = lastIndex;
    this.#term = term;
    const { storedBytes } = condition;
    const isWithinMargin = storedBytes >= this.bytes.min && storedBytes < this.bytes.max;
    const alarms = isWithinMargin ? condition.alarms.filter(({ type }) => type === "no-space") : [];
    const commands = alarms.length > 0 ? tryDecode(decodeRawCommandBatch, proposed.data) : undefined;
    this.#mayChangeAlarms = commands?.some(({ kind }) => kind === "alarm") ?? true;
    // With outdated alarms, the entry could activate an alarm that an operator has just deactivated.
    if (this.#mayChangeAlarms || appliedIndex < this.#alarmsKnownFrom || !commands?.some(mayUseMargin))
      return proposed;
    return withoutAlarms(commands, alarms, proposed.requester);
  }
}

function mayUseMargin({ kind, bytes }: RawCommand): boolean {
  return (kind === "txn" || kind === "lease-grant") && hasQuotaMarginFlag(bytes);
}

/**
 * Returns an entry that deactivates the alarms around each request that may use the margin. It has no trace
 * contexts, because these name commands by their positions.
 */
function withoutAlarms(
  commands: readonly RawCommand[],
  alarms: readonly Alarm[],
  requester: Requester,
): ProposedEntry {
  const changes = (action: AlarmRequest["action"]): RawCommand[] =>
    alarms.map((alarm) => ({ kind: "alarm", bytes: encodeAlarmRequest({ action, ...alarm }) }));
  const deactivations = changes("deactivate");
  const activations = changes("activate");
  const rewritten = commands.flatMap((command) =>
    mayUseMargin(command) ? [...deactivations, command, ...activations] : [command],
  );
  const respond = (bytes: Uint8Array): void => {
    const decoded = decodeNodeResponse(bytes);
    if (decoded.kind === "refused") return requester.respond(bytes);
    const results = decoded.results.filter((_, position) => rewritten[position]!.kind !== "alarm");
    requester.respond(encodeResults(results));
  };
  return { data: encodeCommandBatch(rewritten), requester: { ...requester, respond } };
}
