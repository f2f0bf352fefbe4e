import type { CommittedEntry } from "@quorate/state-machine";
import { decodeUtf8 } from "@quorate/base";
import type { AppliedState } from "../disk/applied-state";
import { withVoided } from "./committed-entries";
import { isRequestFault } from "../disk/corruption";
import type { FailingRequest } from "../messages/applier-messages";

/**
 * An entry with more failing requests than this is voided as a whole, because each one costs several trials.
 */
const FAILING_MAX = 16;

/**
 * Finds the failing requests of an entry, by trials that write nothing. It searches from the front, because a
 * request may fail only because of an earlier one.
 *
 * @returns Their positions. All positions, if the entry can't be applied with fewer void requests.
 * @throws The entry fails even without any request, so no request is to blame.
 */
export function findFailingRequests(state: AppliedState, entry: CommittedEntry): readonly number[] {
  const { length } = entry.commands;
  const allPositions = Array.from({ length }, (_, position) => position);
  const voided = new Set<number>();
  while (voided.size < FAILING_MAX) {
    const failing = firstFailing(state, withVoided(entry, voided));
    if (failing === undefined) return [...voided];
    if (voided.has(failing)) break; // it fails although it is void
    voided.add(failing);
  }
  dryRun(state, withVoided(entry, new Set(allPositions)));
  return allPositions;
}

/**
 * Returns the last position of the shortest prefix that fails. `undefined` if the whole entry can be applied.
 */
function firstFailing(state: AppliedState, entry: CommittedEntry): number | undefined {
  const fails = (length: number): boolean => {
    try {
      dryRun(state, { ...entry, commands: entry.commands.slice(0, length) });
      return false;
    } catch (error) {
      if (!isRequestFault(error)) throw error;
      return true;
    }
  };
  let passing = 0;
  let failing = entry.commands.length;
  if (!fails(failing)) return undefined;
  while (failing - passing > 1) {
    const middle = (passing + failing) >>> 1;
    if (fails(middle)) failing = middle;
    else passing = middle;
  }
  return failing - 1;
}

function dryRun(state: AppliedState, entry: CommittedEntry): void {
  state.stateMachineOn(state.store).apply([entry], state.store.batch());
}

const KEY_PREFIX_BYTES = 32;

export function describeRequests(
  { commands }: CommittedEntry,
  positions: readonly number[],
): FailingRequest[] {
  return positions.map((position) => {
    const command = commands[position]!;
    const sizes = { keys: 0, values: 0, first: undefined as Uint8Array | undefined };
    measure(command.request, sizes);
    const keyPrefix = sizes.first === undefined ? "" : decodeUtf8(sizes.first.subarray(0, KEY_PREFIX_BYTES));
    return { position, kind: command.kind, keyBytes: sizes.keys, valueBytes: sizes.values, keyPrefix };
  });
}

/**
 * Adds up the bytes of the keys and values in a request. Requests of all kinds name these fields `key` and
 * `value`, at any depth.
 */
function measure(
  part: unknown,
  sizes: { keys: number; values: number; first: Uint8Array | undefined },
): void {
  if (typeof part !== "object" || part === null || part instanceof Uint8Array) return;
  for (const [name, value] of Object.entries(part)) {
    if (!(value instanceof Uint8Array)) measure(value, sizes);
    else if (name === "value") sizes.values += value.length;
    else {
      sizes.keys += value.length;
      sizes.first ??= value;
    }
  }
}
