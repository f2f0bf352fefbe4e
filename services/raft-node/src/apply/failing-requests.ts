import type { CommittedEntry } from "@quorate/state-machine";
import { decodeUtf8 } from "@quorate/base";
import type { AppliedState } from "../disk/applied-state";
import { withVoidedRequests } from "./committed-entries";
import { isRequestFault } from "../disk/corruption";
import type { FailingRequest } from "../messages/applier-messages";

/**
 * If an entry has more failing requests than this, all its requests are voided (skipped). Finding each
 * failing request costs several dry runs.
 */
const FAILING_REQUESTS_MAX = 16;

/**
 * Finds the failing requests of an entry, by dry runs that write nothing. The search starts at the first
 * request, because a request may fail only because of an earlier request.
 *
 * @returns The indexes of the failing requests in `entry.commands`. All indexes if the entry succeeds only
 *   with all requests skipped.
 * @throws If the entry fails even with all requests skipped, so that no request is to blame.
 */
export function findFailingRequests(state: AppliedState, entry: CommittedEntry): readonly number[] {
  const { length } = entry.commands;
  const allPositions = Array.from({ length }, (_, position) => position);
  const voidedPositions = new Set<number>();
  while (voidedPositions.size < FAILING_REQUESTS_MAX) {
    const failingPosition = findFirstFailingPosition(state, withVoidedRequests(entry, voidedPositions));
    if (failingPosition === undefined) return [...voidedPositions];
    if (voidedPositions.has(failingPosition)) break; // the request fails even as a no-op
    voidedPositions.add(failingPosition);
  }
  dryRun(state, withVoidedRequests(entry, new Set(allPositions)));
  return allPositions;
}

/**
 * Finds the first failing request by binary search: each dry run applies only the entry's first requests.
 * Returns the request's index in `entry.commands`, or `undefined` if the whole entry can be applied.
 */
function findFirstFailingPosition(state: AppliedState, entry: CommittedEntry): number | undefined {
  const firstRequestsFail = (requestCount: number): boolean => {
    try {
      dryRun(state, { ...entry, commands: entry.commands.slice(0, requestCount) });
      return false;
    } catch (error) {
      if (!isRequestFault(error)) throw error;
      return true;
    }
  };
  let passingCount = 0;
  let failingCount = entry.commands.length;
  if (!firstRequestsFail(failingCount)) return undefined;
  while (failingCount - passingCount > 1) {
    const middle = (passingCount + failingCount) >>> 1;
    if (firstRequestsFail(middle)) failingCount = middle;
    else passingCount = middle;
  }
  return failingCount - 1;
}

function dryRun(state: AppliedState, entry: CommittedEntry): void {
  state.stateMachineOn(state.store).apply([entry], state.store.batch());
}

/** How many bytes of a failing request's first key appear in the description of the request. */
const KEY_PREFIX_BYTES = 32;

export function describeRequests(
  { commands }: CommittedEntry,
  positions: readonly number[],
): FailingRequest[] {
  return positions.map((position) => {
    const command = commands[position]!;
    const sizes = { keys: 0, values: 0, first: undefined as Uint8Array | undefined };
    addKeyAndValueSizes(command.request, sizes);
    const keyPrefix = sizes.first === undefined ? "" : decodeUtf8(sizes.first.subarray(0, KEY_PREFIX_BYTES));
    return { position, kind: command.kind, keyBytes: sizes.keys, valueBytes: sizes.values, keyPrefix };
  });
}

/**
 * Adds up the bytes of the keys and values in a request. Requests of all kinds name these fields `key` and
 * `value`, at any depth.
 */
function addKeyAndValueSizes(
  requestPart: unknown,
  sizes: { keys: number; values: number; first: Uint8Array | undefined },
): void {
  if (typeof requestPart !== "object" || requestPart === null || requestPart instanceof Uint8Array) return;
  for (const [name, value] of Object.entries(requestPart)) {
    if (!(value instanceof Uint8Array)) addKeyAndValueSizes(value, sizes);
    else if (name === "value") sizes.values += value.length;
    else {
      sizes.keys += value.length;
      sizes.first ??= value;
    }
  }
}
