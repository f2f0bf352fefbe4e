import { encodeWatchEvents } from "@quorate/wire";

/** An encoded response, or a part of one that `followingBytes` complete. */
export interface WatchResponsePart {
  /**
   * The bytes that precede `response`. The two are joined only when they are written, or a revision would be
   * in memory twice.
   */
  readonly head?: Uint8Array;
  readonly response: Uint8Array;
  readonly followingBytes?: number;
}

/** How a client accepts the events of one revision. */
export type ResponseFormat =
  /** Several responses, each below this size. */
  | { readonly kind: "fragments"; readonly bytesMax: number }
  /** One response, which is written in parts or all at once. */
  | { readonly kind: "parts" | "whole" };

/**
 * Encodes events without the other fields of their response. Returns one array for each fragment, or one for
 * all events.
 */
export function encodeEvents(events: readonly Uint8Array[], form: ResponseFormat): Uint8Array[] {
  const runs = form.kind === "fragments" ? splitIntoFragments(events, form.bytesMax) : [events];
  return runs.map(encodeWatchEvents).filter(({ length }) => length > 0);
}

/**
 * Builds the responses for one revision by putting the header fields before its encoded events. gRPC sends
 * the length of a response first, so the size of the events must be known.
 */
export class RevisionResponseBuilder {
  #missingBytes: number;

  /** @param encodeHead Encodes a response without events. */
  constructor(
    readonly form: ResponseFormat,
    private readonly bytes: number,
    private readonly encodeHead: (fragment: boolean) => Uint8Array,
  ) {
    this.#missingBytes = bytes;
  }

  /** The bytes of events that haven't been passed to `buildParts` yet. */
  get missingBytes(): number {
    return this.#missingBytes;
  }

  /**
   * Returns the response parts for the next events.
   *
   * @param encoded The next results of {@link encodeEvents}. For the format "whole": all of them.
   */
  buildParts(encoded: readonly Uint8Array[]): WatchResponsePart[] {
    const { form, encodeHead } = this;
    if (form.kind === "whole") return [{ response: Buffer.concat([encodeHead(false), ...encoded]) }];
    return encoded.flatMap((events): WatchResponsePart[] => {
      const isFirst = this.#missingBytes === this.bytes;
      this.#missingBytes -= events.length;
      if (form.kind === "fragments") return [{ head: encodeHead(this.#missingBytes > 0), response: events }];
      const part = { response: events, followingBytes: this.#missingBytes };
      return isFirst ? [{ response: encodeHead(false), followingBytes: this.bytes }, part] : [part];
    });
  }
}

/** The most bytes of a response without its events. */
export const RESPONSE_HEAD_BYTES_MAX = 128;
/** The most bytes for the tag and length of an event. */
const EVENT_HEAD_BYTES = 6;

/**
 * Splits the events of a response into parts below `bytesMax`. A single larger event makes a part of its own.
 */
export function splitIntoFragments(
  events: readonly Uint8Array[],
  bytesMax: number,
): (readonly Uint8Array[])[] {
  const parts: Uint8Array[][] = [];
  let part: Uint8Array[] = [];
  let bytes = RESPONSE_HEAD_BYTES_MAX;
  for (const event of events) {
    const size = event.length + EVENT_HEAD_BYTES;
    if (part.length > 0 && bytes + size >= bytesMax) {
      parts.push(part);
      part = [];
      bytes = RESPONSE_HEAD_BYTES_MAX;
    }
    part.push(event);
    bytes += size;
  }
  parts.push(part);
  return parts;
}
