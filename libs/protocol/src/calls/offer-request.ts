// An extra field on a range request, with which a queue's worker asks the leader for *offers*: jobs that no
// other worker is about to take. See proto/api/v1/offers.proto.
import type { RangeRequest } from "@quorate/mvcc";
import { decodeMessage, quorate } from "../encoding/messages";
import { isLongRange } from "./range-pages";

const { OfferMark } = quorate.api.v1;

export interface OfferRequest {
  readonly worker: string;
  readonly fromFront: boolean;
  readonly withoutValue: string;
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
 * Returns whether a range request is a queue worker's request for job offers, and is small enough to be
 * served as such. These requests share batches, so a long range would delay the requests of other workers.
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
