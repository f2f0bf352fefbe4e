import { encodeWatchEvents } from "@quorate/wire";

/**
 * An encoded watch response, or one part of it. For a part, `followingBytes` says how many bytes of the
 * response are still to come.
 */
export interface WatchResponsePart {
  /**
   * The bytes that precede `response`. The two are concatenated only when they are written, so that the whole
   * revision is never in memory twice.
   */
  readonly head?: Uint8Array;
  readonly response: Uint8Array;
  readonly followingBytes?: number;
}

/** How a client accepts the events of one revision. */
export type ResponseFormat =
  /** As several fragment responses, each smaller than `bytesMax`. */
  | { readonly kind: "fragments"; readonly bytesMax: number }
  /** One response, which is written in parts or all at once. */
  | { readonly kind: "parts" | "whole" };

/**
 * Encodes events without the other fields of their response. Returns one array for each fragment, or one for
 * all events.
 */
export function encodeEvents(events: readonly Uint8Array[], format: ResponseFormat): Uint8Array[] {
  const eventGroups = format.kind === "fragments" ? splitIntoFragments(events, format.bytesMax) : [events];
  return eventGroups.map(encodeWatchEvents).filter(({ length }) => length > 0);
}

/**
 * Builds the responses for one revision by putting the header fields before its encoded events. gRPC sends
 * the length of a response first, so the size of the events must be known.
 */
export class RevisionResponseBuilder {
  #remainingBytes: number;

  /**
   * @param bytes The total size of the revision's encoded events.
   * @param encodeHead Encodes a response without events.
   */
  constructor(
    readonly form: ResponseFormat,
    private readonly bytes: number,
    private readonly encodeHead: (fragment: boolean) => Uint8Array,
  ) {
    this.#remainingBytes = bytes;
  }

  /** The bytes of events that haven't been passed to `buildParts` yet. */
  get missingBytes(): number {
    return this.#remainingBytes;
  }

  /**
   * Returns the response parts for the next events.
   *
   * @param encodedEventGroups The next results of {@link encodeEvents}. For the format "whole": all of them.
   */
  buildParts(encodedEventGroups: readonly Uint8Array[]): WatchResponsePart[] {
    const { form, encodeHead } = this;
    if (form.kind === "whole")
      return [{ response: Buffer.concat([encodeHead(false), ...encodedEventGroups]) }];
    return encodedEventGroups.flatMap((events): WatchResponsePart[] => {
      const isFirstPart = this.#remainingBytes === this.bytes;
      this.#remainingBytes -= events.length;
      if (form.kind === "fragments")
        return [{ head: encodeHead(this.#remainingBytes > 0), response: events }];
      const part = { response: events, followingBytes: this.#remainingBytes };
      return isFirstPart ? [{ response: encodeHead(false), followingBytes: this.bytes }, part] : [part];
    });
  }
}

/** The maximum size of an encoded watch response without its events, in bytes. */
export const RESPONSE_HEAD_BYTES_MAX = 128;
/** The maximum size of the protobuf tag and length that precede an event, in bytes. */
const EVENT_HEAD_BYTES = 6;

/**
 * Splits the events of a watch response into fragments that are smaller than `bytesMax`. An event that is
 * larger than that gets a fragment of its own.
 */
export function splitIntoFragments(
  events: readonly Uint8Array[],
  bytesMax: number,
): (readonly Uint8Array[])[] {
  const fragments: Uint8Array[][] = [];
  let fragment: Uint8Array[] = [];
  let fragmentBytes = RESPONSE_HEAD_BYTES_MAX;
  for (const event of events) {
    const size = event.length + EVENT_HEAD_BYTES;
    if (fragment.length > 0 && fragmentBytes + size >= bytesMax) {
      fragments.push(fragment);
      fragment = [];
      fragmentBytes = RESPONSE_HEAD_BYTES_MAX;
    }
    fragment.push(event);
    fragmentBytes += size;
  }
  fragments.push(fragment);
  return fragments;
}
