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

/** The most jobs that a worker asks for at once. */
export const OFFERED_JOBS_MAX = 128;

/** The tag of field 1001. */
const OFFER_FIELD_TAG = Uint8Array.of(0xca, 0x3e);

export function withOfferRequest(range: Uint8Array, offer: OfferRequest): Uint8Array {
  return Buffer.concat([OfferMark.encode({ offer }).finish(), range]);
}

export function hasOfferRequest(range: Uint8Array): boolean {
  return range[0] === OFFER_FIELD_TAG[0] && range[1] === OFFER_FIELD_TAG[1];
}

/**
 * Returns whether a range is a request for offers that is short enough to be served as one. Such requests
 * share batches, so a long range would delay those of other workers.
 */
export function isShortOfferRequest(bytes: Uint8Array, range: RangeRequest): boolean {
  const hasFewJobs = range.limit > 0 && range.limit <= OFFERED_JOBS_MAX;
  return hasOfferRequest(bytes) && hasFewJobs && !isLongRange({ ...range, limit: 1 });
}

/**
 * Decodes the request for offers in a range request. Returns `undefined` for an ordinary range.
 *
 * @throws {DecodeError}
 */
export function decodeOfferRequest(range: Uint8Array): OfferRequest | undefined {
  if (!hasOfferRequest(range)) return undefined;
  const { offer } = decodeMessage("OfferMark", OfferMark, range);
  return {
    worker: offer?.worker ?? "",
    fromFront: offer?.fromFront ?? false,
    withoutValue: offer?.withoutValue ?? "",
    isLeaving: offer?.isLeaving ?? false,
  };
}
