// An extra field on a range request, with which a queue's worker asks the leader for *offers*: jobs that no
// other worker is about to take. See proto/api/v1/offers.proto.
import type { RangeRequest } from "@quorate/mvcc";
import { decodeMessage, quorate } from "../encoding/messages";
import { isLongRange } from "./range-pages";

const { OfferMark } = quorate.api.v1;

/** A queue worker's request that the leader offer it jobs that no other worker is about to take. */
export interface OfferRequest {
  /** Identifies the worker. Each of its requests ends its earlier offers. */
  readonly worker: string;
  /** If true, the leader looks at the oldest jobs, even if it has just done so. */
  readonly fromFront: boolean;
  /** The leader leaves out the keys that have this value, unless it is empty. */
  readonly withoutValue: string;
  /** If true, the request only ends the worker's earlier offers. */
  readonly isLeaving: boolean;
}

/** The maximum number of jobs that a queue worker asks the leader to offer it in one request. */
export const OFFERED_JOBS_MAX = 128;

/** The protobuf tag of field 1001, which marks a range request as a queue worker's request for job offers. */
const OFFER_FIELD_TAG = Uint8Array.of(0xca, 0x3e);

export function withOfferRequest(encodedRange: Uint8Array, offer: OfferRequest): Uint8Array {
  return Buffer.concat([OfferMark.encode({ offer }).finish(), encodedRange]);
}

export function hasOfferRequest(encodedRange: Uint8Array): boolean {
  return encodedRange[0] === OFFER_FIELD_TAG[0] && encodedRange[1] === OFFER_FIELD_TAG[1];
}

/**
 * Returns whether a range request is a queue worker's request for job offers, and reads only a few keys. The
 * limit is needed because these requests are served in shared batches, where a long range would delay the
 * requests of other workers.
 */
export function isShortOfferRequest(bytes: Uint8Array, range: RangeRequest): boolean {
  const hasFewJobs = range.limit > 0 && range.limit <= OFFERED_JOBS_MAX;
  return hasOfferRequest(bytes) && hasFewJobs && !isLongRange({ ...range, limit: 1 });
}

/**
 * Decodes a queue worker's request for job offers from an encoded range request. Returns `undefined` for an
 * ordinary range request.
 *
 * @throws {DecodeError}
 */
export function decodeOfferRequest(encodedRange: Uint8Array): OfferRequest | undefined {
  if (!hasOfferRequest(encodedRange)) return undefined;
  const { offer } = decodeMessage("OfferMark", OfferMark, encodedRange);
  return {
    worker: offer?.worker ?? "",
    fromFront: offer?.fromFront ?? false,
    withoutValue: offer?.withoutValue ?? "",
    isLeaving: offer?.isLeaving ?? false,
  };
}
