import { EMPTY_BYTES } from "@quorate/base";
import { toSafeCounter, decodeMessage, quorate, unsignedId, wireId } from "@quorate/protocol";

const { ReadResponse } = quorate.internal.v1;

/** Asks a member for one part of a large response, which the member keeps until it has been fetched. */
export interface ResponsePartRequest {
  /** The id of the response: `Result.large`. */
  readonly response: bigint;
  /** The number of the part, from 0. */
  readonly index: number;
  /**
   * The index of the first part that the requester still needs. The member can drop all earlier parts.
   * {@link ALL_PARTS} tells the member to drop the whole response.
   */
  readonly neededFrom: number;
  /** If true, only the size of the response is requested. */
  readonly isSizeOnly?: boolean;
}

export interface ResponsePart {
  /** The size of all parts together, or 0 if the member doesn't have this response any more. */
  readonly totalBytes: number;
  /** The bytes of this part. All parts of a response have the same size, except the last part. */
  readonly content: Uint8Array;
}

/**
 * The value of `neededFrom` which says that no part is needed any more, so that the member drops the whole
 * response.
 */
export const ALL_PARTS = 0xffff_ffff;

export function responsePartRequestToWire({
  response,
  index,
  neededFrom,
  isSizeOnly,
}: ResponsePartRequest): quorate.internal.v1.AnswerPartRequest.$Properties {
  return { answer: wireId(response), index, neededFrom, sizeOnly: isSizeOnly === true ? true : null };
}

export function responsePartRequestFromWire(
  message: quorate.internal.v1.AnswerPartRequest.$Properties,
): ResponsePartRequest {
  const { answer: response, index, neededFrom } = message;
  const request = { response: unsignedId(response ?? 0), index: index ?? 0, neededFrom: neededFrom ?? 0 };
  return message.sizeOnly ? { ...request, isSizeOnly: true } : request;
}

export function encodeResponsePart({ totalBytes, content }: ResponsePart): Uint8Array {
  return ReadResponse.encode({ part: { totalBytes, content } }).finish();
}

/**
 * `content` is a view into `bytes`. Returns `undefined` for any other read response.
 *
 * @throws {DecodeError}
 */
export function decodeResponsePart(bytes: Uint8Array): ResponsePart | undefined {
  const { part } = decodeMessage("ReadResponse", ReadResponse, bytes);
  if (!part) return undefined;
  return { totalBytes: toSafeCounter(part.totalBytes, "total_bytes"), content: part.content ?? EMPTY_BYTES };
}
