import { toSafeCounter, type CommandTrace, type quorate } from "@quorate/protocol";
import { decodeRawCommandBatch, encodeCommandBatch } from "../log/commands";

type Headers = Readonly<Record<string, string>>;

/**
 * A run of consecutive commands in a proposal that came in one message of a client, with that message's
 * stamp. See `WriteSequence`.
 */
export interface StampedCommands {
  /** The position of the first command in the batch, from 0. */
  readonly position: number;
  readonly count: number;
  readonly client: number;
  readonly sequence: number;
  readonly givenUp: number;
  /** The part of the epoch that the leader counts within its term. */
  readonly generation: number;
  /**
   * The `sequence` of a proposal that must have arrived before, because it has earlier writes of the same
   * keys. 0: none.
   */
  readonly after: number;
}

export function stampedCommandsFromWire(
  message: quorate.internal.v1.StampedCommands.$Properties,
): StampedCommands {
  return {
    position: message.position ?? 0,
    count: message.count ?? 0,
    client: toSafeCounter(message.client ?? 0, "client"),
    sequence: toSafeCounter(message.sequence ?? 0, "sequence"),
    givenUp: toSafeCounter(message.givenUp ?? 0, "given_up"),
    generation: message.generation ?? 0,
    after: toSafeCounter(message.after ?? 0, "after"),
  };
}

/** The commands that the leader has left out of a proposal. Its response has no results for them. */
export interface StaleCommands {
  /** The leader's current generation: see {@link StampedCommands.generation}. */
  readonly generation: number;
  /** Indexes into the proposal's `stamps`. */
  readonly stamps: readonly number[];
}

const STALE_HEADER = "Quorate-Stale";

export function staleHeaders({ generation, stamps }: StaleCommands): Headers {
  return { [STALE_HEADER]: [generation, ...stamps].join(" ") };
}

export function readStaleCommands(headers: Headers | undefined): StaleCommands | undefined {
  const numbers = headers?.[STALE_HEADER]?.split(" ").map(Number);
  return numbers && { generation: numbers[0]!, stamps: numbers.slice(1) };
}

/** Returns a function that says whether the command at a position of the batch was left out. */
export function stalePositionFilter(
  stamps: readonly StampedCommands[],
  stale: StaleCommands,
): (batchPosition: number) => boolean {
  const runs = stale.stamps.map((index) => stamps[index]!);
  return (batchPosition) =>
    runs.some(({ position, count }) => batchPosition >= position && batchPosition < position + count);
}

interface TracedBatch {
  readonly batch: Uint8Array;
  readonly traces?: readonly CommandTrace[] | undefined;
}

/** @throws {DecodeError} */
export function withoutCommands(
  { batch, traces }: TracedBatch,
  isStale: (position: number) => boolean,
): TracedBatch {
  const commands = decodeRawCommandBatch(batch);
  const remainingPositions = [...commands.keys()].filter((position) => !isStale(position));
  return {
    batch: encodeCommandBatch(remainingPositions.map((position) => commands[position]!)),
    traces: traces
      ?.filter(({ position }) => !isStale(position))
      .map(({ position, traceparent }) => ({ position: remainingPositions.indexOf(position), traceparent })),
  };
}
