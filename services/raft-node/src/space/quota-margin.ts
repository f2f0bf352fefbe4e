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
 * Lets the workers of a job queue write beyond the quota while the NOSPACE alarm is active, because only
 * their writes can shrink a queue that has filled the store. The client library flags their requests.
 *
 * The leader rewrites the proposal: it deactivates the alarm before each flagged request, and reactivates the
 * alarm after it. An entry is applied atomically, so no client sees the alarm missing, and the state machine
 * needs no special rule.
 */
export class QuotaMargin {
  /** The term of the previous proposal. */
  #term: Term | undefined;
  /** True if the last proposal may change the alarms. */
  #mayChangeAlarms = false;
  /**
   * The log may have unapplied alarm changes up to this index. So the applied list of alarms can be trusted
   * only once this index is applied.
   */
  #alarmsKnownFromIndex = 0;

  /**
   * @param bytes Queue workers may bypass the alarm while the store's size is between `min` and `max`. Below
   *   `min`, an operator may have raised the alarm, so it must stop the workers too.
   */
  constructor(private readonly bytes: { readonly min: number; readonly max: number }) {}

  /**
   * Rewrites a proposal if one of its requests is flagged to bypass the NOSPACE alarm. Every proposal must
   * pass through this method.
   *
   * @returns The entry to propose, which is `proposed` unless it was rewritten.
   */
  admit(proposed: ProposedEntry, { term, lastIndex, appliedIndex, condition }: LeaderState): ProposedEntry {
    if (this.#mayChangeAlarms || term !== this.#term) this.#alarmsKnownFromIndex = lastIndex;
    this.#term = term;
    const { storedBytes } = condition;
    const isSizeInBypassRange = storedBytes >= this.bytes.min && storedBytes < this.bytes.max;
    const bypassableAlarms = isSizeInBypassRange
      ? condition.alarms.filter(({ type }) => type === "no-space")
      : [];
    const commands =
      bypassableAlarms.length > 0 ? tryDecode(decodeRawCommandBatch, proposed.data) : undefined;
    this.#mayChangeAlarms = commands?.some(({ kind }) => kind === "alarm") ?? true;
    // Don't rewrite the proposal while the known alarms may be outdated. The rewritten entry could otherwise
    // reactivate an alarm that an operator has just deactivated.
    if (this.#mayChangeAlarms || appliedIndex < this.#alarmsKnownFromIndex || !commands?.some(mayBypassAlarm))
      return proposed;
    return wrapInAlarmBypass(commands, bypassableAlarms, proposed.requester);
  }
}

function mayBypassAlarm({ kind, bytes }: RawCommand): boolean {
  return (kind === "txn" || kind === "lease-grant") && hasQuotaMarginFlag(bytes);
}

/**
 * Returns an entry that deactivates the alarms before each flagged request, and reactivates them after it.
 * The entry has no trace contexts, because those refer to commands by position, and the positions change.
 */
function wrapInAlarmBypass(
  commands: readonly RawCommand[],
  alarms: readonly Alarm[],
  requester: Requester,
): ProposedEntry {
  const createAlarmCommands = (action: AlarmRequest["action"]): RawCommand[] =>
    alarms.map((alarm) => ({ kind: "alarm", bytes: encodeAlarmRequest({ action, ...alarm }) }));
  const deactivations = createAlarmCommands("deactivate");
  const activations = createAlarmCommands("activate");
  const rewrittenCommands = commands.flatMap((command) =>
    mayBypassAlarm(command) ? [...deactivations, command, ...activations] : [command],
  );
  const respond = (bytes: Uint8Array): void => {
    const decoded = decodeNodeResponse(bytes);
    if (decoded.kind === "refused") return requester.respond(bytes);
    const results = decoded.results.filter((_, position) => rewrittenCommands[position]!.kind !== "alarm");
    requester.respond(encodeResults(results));
  };
  return { data: encodeCommandBatch(rewrittenCommands), requester: { ...requester, respond } };
}
