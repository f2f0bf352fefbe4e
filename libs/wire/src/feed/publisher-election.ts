import type { Revision } from "@quorate/mvcc";
import { toSafeCounter, decodeMessage, quorate, unsignedId, wireId } from "@quorate/protocol";
import type { SourceId } from "@quorate/watch";

const wire = quorate.internal.v1;

/**
 * The request of a candidate to the leader. A candidate is a fan-out that publishes the event subjects, or is
 * ready to.
 */
export interface PublisherElectionRequest {
  readonly source: SourceId;
  /** The newest published revision that the candidate knows, or 0 if it knows none. */
  readonly published: Revision;
  /** True if the candidate is the publisher now, because an earlier leader chose it. */
  readonly holds: boolean;
}

export interface PublisherElectionResponse {
  /**
   * The fan-out that must publish. `undefined` if the responding node isn't the leader, and so doesn't know.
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
  const id = unsignedId(holder) as SourceId;
  return { holder: id === 0n ? undefined : id, published: toSafeCounter(published, "published") as Revision };
}
