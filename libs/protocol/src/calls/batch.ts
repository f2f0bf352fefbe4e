import { assertNever } from "@quorate/base";
import { DecodeError } from "../encoding/errors";
import { decodeMessage, quorate } from "../encoding/messages";

const apiMessages = quorate.api.v1;

/** One call of a batch: its kind and its encoded etcdserverpb request. */
export interface BatchCall {
  readonly kind: "range" | "put" | "delete-range" | "txn" | "compact";
  readonly bytes: Uint8Array;
  /** The W3C trace context of this call, if it differs from the trace context of the whole batch message. */
  readonly traceparent?: string | undefined;
}

/** The response to one call: an encoded etcdserverpb response, or an error as in gRPC. */
export type BatchCallResult =
  | { readonly ok: true; readonly bytes: Uint8Array }
  | {
      readonly ok: false;
      /** gRPC status code. */
      readonly code: number;
      /** The error text of etcd. */
      readonly message: string;
      /** True if the call was a write that may or may not have been applied. */
      readonly unknownOutcome: boolean;
      /** The name of the failure, such as "no-space". */
      readonly name?: string | undefined;
      /** The failure's additional fields as JSON, if it has any. */
      readonly details?: string | undefined;
    };

export function encodeBatchRequest(calls: readonly BatchCall[]): Uint8Array {
  return apiMessages.BatchRequest.encode({ calls: calls.map(callWithTraceToWire) }).finish();
}

/**
 * Decodes a batch of calls. The bytes of each call's request are a view into `bytes`.
 *
 * @throws {DecodeError}
 */
export function decodeBatchRequest(bytes: Uint8Array): BatchCall[] {
  return decodeMessage("BatchRequest", apiMessages.BatchRequest, bytes).calls.map((call) =>
    call.traceparent
      ? Object.assign(callFromWire(call), { traceparent: call.traceparent })
      : callFromWire(call),
  );
}

function callFromWire(call: quorate.api.v1.Call.$Properties): BatchCall {
  if (call.range) return { kind: "range", bytes: call.range };
  if (call.put) return { kind: "put", bytes: call.put };
  if (call.deleteRange) return { kind: "delete-range", bytes: call.deleteRange };
  if (call.txn) return { kind: "txn", bytes: call.txn };
  if (call.compact) return { kind: "compact", bytes: call.compact };
  throw new DecodeError("Call", "its kind is not known");
}

/** Encodes one result for each call, in the order of the calls. */
export function encodeBatchResponse(responses: readonly BatchCallResult[]): Uint8Array {
  return apiMessages.BatchResponse.encode({
    answers: responses.map((response) =>
      response.ok
        ? { ok: response.bytes }
        : {
            error: {
              code: response.code,
              message: response.message,
              unknownOutcome: response.unknownOutcome,
              name: response.name ?? null,
              details: response.details ?? null,
            },
          },
    ),
  }).finish();
}

/**
 * Returns the protobuf tags and lengths that precede one call's response of this size in an encoded batch
 * response. A batch response can be sent as a sequence of such heads and responses, so a large response
 * needn't be copied.
 */
export function encodeBatchEntryHead(responseBytes: number): Uint8Array {
  const okFieldHead = encodeFieldOneHead(responseBytes);
  return Uint8Array.from([...encodeFieldOneHead(okFieldHead.length + responseBytes), ...okFieldHead]);
}

/**
 * Encodes the protobuf tag and length of a length-delimited field with the number 1, such as `answers` and
 * `ok`.
 */
function encodeFieldOneHead(length: number): number[] {
  const head = [0x0a];
  let remaining = length;
  for (; remaining > 0x7f; remaining >>>= 7) head.push((remaining & 0x7f) | 0x80);
  return [...head, remaining];
}

/**
 * Decodes the results of a batch of calls. The bytes of each response are a view into `bytes`.
 *
 * @throws {DecodeError}
 */
export function decodeBatchResponse(bytes: Uint8Array): BatchCallResult[] {
  return decodeMessage("BatchResponse", apiMessages.BatchResponse, bytes).answers.map((response) => {
    if (response.ok) return { ok: true, bytes: response.ok };
    if (response.error) {
      const { code, message, unknownOutcome, name, details } = response.error;
      return {
        ok: false,
        code: code ?? 0,
        message: message ?? "",
        unknownOutcome: unknownOutcome ?? false,
        ...(name && { name }),
        ...(details && { details }),
      };
    }
    throw new DecodeError("Answer", "it is neither a response nor an error");
  });
}

function callWithTraceToWire(call: BatchCall): quorate.api.v1.Call.$Properties {
  const { traceparent } = call;
  return traceparent === undefined ? callToWire(call) : Object.assign(callToWire(call), { traceparent });
}

function callToWire({ kind, bytes }: BatchCall): quorate.api.v1.Call.$Properties {
  switch (kind) {
    case "range":
      return { range: bytes };
    case "put":
      return { put: bytes };
    case "delete-range":
      return { deleteRange: bytes };
    case "txn":
      return { txn: bytes };
    case "compact":
      return { compact: bytes };
    default:
      return assertNever(kind);
  }
}
