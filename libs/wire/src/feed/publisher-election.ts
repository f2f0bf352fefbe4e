import type { Revision } from "@quorate/mvcc";
import { toSafeCounter, decodeMessage, quorate, unsignedId, wireId } from "@quorate/protocol";
import type { SourceId } from "@quorate/watch";

const wire = quorate.internal.v1;

/**
 * A fan-out's request to the Raft leader, which elects the one fan-out that publishes change events on NATS
 * subjects. The sender is the current publisher, or is ready to become it.
 */
export interface PublisherElectionRequest {
  /** The id of the sending fan-out. */
  readonly source: SourceId;
  /** The newest revision that the sending fan-out knows to be published, or 0 if it knows none. */
  readonly published: Revision;
  /** True if the sending fan-out is the publisher now, because an earlier leader elected it. */
  readonly holds: boolean;
}

export interface PublisherElectionResponse {
  /**
   * The fan-out that is elected to publish the change events. `undefined` if the responding node isn't the
   * leader, and so doesn't know.
   */
  readonly holder: SourceId | undefined;
  /** The newest published revision that any publisher has reported; 0 if there is none. */
  readonly published: Revision;
}

export function encodePublisherElectionRequest({
  source,
  published,
  holds,
}: PublisherElectionRequest): Uint8Array {
  return wire.PublisherElectionRequest.encode({ source: wireId(source), published, holds }).finish();
}

/** @throws {DecodeError} */
export function decodePublisherElectionRequest(bytes: Uint8Array): PublisherElectionRequest {
  const { source, published, holds } = decodeMessage(
    "PublisherElectionRequest",
    wire.PublisherElectionRequest,
    bytes,
  );
  return {
    holds,
    source: unsignedId(source) as SourceId,
    published: toSafeCounter(published, "published") as Revision,
  };
}

export function encodePublisherElectionResponse({
  holder,
  published,
}: PublisherElectionResponse): Uint8Array {
  return wire.PublisherElectionAnswer.encode({ holder: wireId(holder ?? 0n), published }).finish();
}

/** @throws {DecodeError} */
export function decodePublisherElectionResponse(bytes: Uint8Array): PublisherElectionResponse {
  const { holder, published } = decodeMessage("PublisherElectionAnswer", wire.PublisherElectionAnswer, bytes);
  const holderId = unsignedId(holder) as SourceId;
  return {
    holder: holderId === 0n ? undefined : holderId,
    published: toSafeCounter(published, "published") as Revision,
  };
}
