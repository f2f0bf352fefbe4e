import { toSafeCounter, type CommandTrace, type quorate } from "@quorate/protocol";
import { decodeRawCommandBatch, encodeCommandBatch } from "../log/commands";

type Headers = Readonly<Record<string, string>>;

/**
 * Consecutive commands in a proposal that arrived in one message from a client, together with that message's
 * ordering stamp. The leader uses the stamps to keep a client's writes in order. See `WriteSequence`.
 */
export interface StampedCommands {
  /** The position of the first command in the batch, from 0. */
  readonly position: number;
  /** The number of commands. */
  readonly count: number;
  /** The client's random id. */
  readonly client: number;
  /** The sequence number of the client's message. */
  readonly sequence: number;
  /** The highest sequence number of a message that the client has given up on. */
  readonly givenUp: number;
  /**
   * How often the leader had discarded its records of all clients, as far as the sender knew. The count is
   * valid within one term, and is part of the epoch in a client's ordering stamp.
   */
  readonly generation: number;
  /**
   * The `sequence` of a proposal that must arrive before this one, because it contains earlier writes of the
   * same keys. 0 if there is no such proposal.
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

/**
 * The commands that the leader has dropped from a proposal, because their ordering stamps were stale. The
 * leader's response has no results for them.
 */
export interface StaleCommands {
  /**
   * How often the leader has discarded its records of all clients in this term. See
   * {@link StampedCommands.generation}.
   */
  readonly generation: number;
  /** Identifies the dropped commands, by indexes into the proposal's `stamps`. */
  readonly stamps: readonly number[];
}

const STALE_COMMANDS_HEADER = "Quorate-Stale";

export function staleHeaders({ generation, stamps }: StaleCommands): Headers {
  return { [STALE_COMMANDS_HEADER]: [generation, ...stamps].join(" ") };
}

export function readStaleCommands(headers: Headers | undefined): StaleCommands | undefined {
  const generationAndStampIndexes = headers?.[STALE_COMMANDS_HEADER]?.split(" ").map(Number);
  return (
    generationAndStampIndexes && {
      generation: generationAndStampIndexes[0]!,
      stamps: generationAndStampIndexes.slice(1),
    }
  );
}

/**
 * Returns a predicate that tells whether the leader has dropped the command at a given position of the batch
 * as stale.
 */
export function stalePositionFilter(
  stamps: readonly StampedCommands[],
  stale: StaleCommands,
): (batchPosition: number) => boolean {
  const staleCommandRuns = stale.stamps.map((index) => stamps[index]!);
  return (batchPosition) =>
    staleCommandRuns.some(
      ({ position, count }) => batchPosition >= position && batchPosition < position + count,
    );
}

interface TracedBatch {
  readonly batch: Uint8Array;
  readonly traces?: readonly CommandTrace[] | undefined;
}

/**
 * Removes the stale commands from an encoded batch, and adjusts the command positions in the trace contexts.
 *
 * @throws {DecodeError}
 */
export function withoutStaleCommands(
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
