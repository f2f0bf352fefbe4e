/**
 * The bytes that flag a request as allowed to exceed the space quota by a small margin.
 *
 * A job queue that has filled the store shrinks only if its workers may still write. So a worker flags its
 * transactions and lease grants, and the leader lets them use the margin.
 *
 * The flag is protobuf field 1000 with the value 1, at the start of the encoded request. Decoders skip it as
 * an unknown field, so it doesn't change how a member applies the request.
 */
const MARGIN_FLAG = Uint8Array.of(0xc0, 0x3e, 0x01);

export function withQuotaMarginFlag(request: Uint8Array): Uint8Array {
  return Buffer.concat([MARGIN_FLAG, request]);
}

export function hasQuotaMarginFlag(request: Uint8Array): boolean {
  return MARGIN_FLAG.every((byte, index) => request[index] === byte);
}
