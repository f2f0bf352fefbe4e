import { EMPTY_BYTES, decodeUtf8, messageOf } from "@quorate/base";
import {
  messageFromJson,
  messageToJson,
  parseJson,
  TooManyEntriesError,
  type JsonOutputOptions,
} from "@quorate/protocol";
import type { ApiMethod } from "./api-method";
import type { CallOutcome } from "./routed-call";
import { ChunkedJson } from "./chunked-json";
import { definiteFailure, type RequestFailure } from "./request-failure";

/**
 * The maximum size of an encoded response that is converted to JSON synchronously. Converting that much takes
 * a few milliseconds.
 */
const SYNC_JSON_BYTES_MAX = 256 * 1024;

/**
 * Describes a method for its conversion from and to JSON. `request` and `response` are the full protobuf
 * names of its messages.
 */
export interface JsonMessages {
  readonly request: string;
  readonly response: string;
  /** The maximum number of entries in all lists of a request. See `parseJson`. */
  readonly entriesMax?: number | undefined;
  /**
   * If true, the JSON of a large response is returned as chunks in the outcome's `json` field. Otherwise the
   * chunks are joined first.
   */
  readonly acceptsChunks?: boolean;
}

/**
 * Wraps `method` so that its requests and responses are JSON text, in etcd's JSON mapping. The wrapper can't
 * convert a multi-part response, so a call's context must not set `takesParts`.
 */
export function jsonMethod(method: ApiMethod, messages: JsonMessages): ApiMethod {
  return (requestText, context, done) => {
    let request: Uint8Array;
    try {
      // `nats request SUBJECT ""` sends an empty text for a request without fields.
      const json = requestText.length === 0 ? {} : parseJson(decodeUtf8(requestText), messages.entriesMax);
      request = messageFromJson(messages.request, json, context.json);
    } catch (error) {
      done({ kind: "failed", failure: toParseFailure(messages.request, error) });
      return undefined;
    }
    return method(request, context, (outcome) => {
      if (outcome.kind === "failed") return done(outcome);
      const { bytes, memoryHandle } = outcome;
      if (bytes.length <= SYNC_JSON_BYTES_MAX)
        return done(jsonOutcome(messages.response, bytes, context.json));
      memoryHandle?.retain();
      const json = new ChunkedJson(
        messages.response,
        memoryHandle === undefined ? new Uint8Array(bytes) : bytes,
        memoryHandle,
        context.json,
      );
      if (messages.acceptsChunks === true) done({ kind: "ok", bytes: EMPTY_BYTES, json });
      else
        json.join((responseText) =>
          done(responseText === undefined ? conversionFailure() : { kind: "ok", bytes: responseText }),
        );
    });
  };
}

/**
 * Converts an encoded response to a JSON outcome. The request has already been executed, so a failed
 * conversion is reported as an internal error.
 */
function jsonOutcome(messageTypeName: string, bytes: Uint8Array, options?: JsonOutputOptions): CallOutcome {
  try {
    return { kind: "ok", bytes: Buffer.from(JSON.stringify(messageToJson(messageTypeName, bytes, options))) };
  } catch (error) {
    return conversionFailure(messageOf(error));
  }
}

function conversionFailure(reason = "it is no message"): CallOutcome {
  return { kind: "failed", failure: definiteFailure("internal", `Cannot show the answer: ${reason}`) };
}

function toParseFailure(messageTypeName: string, error: unknown): RequestFailure {
  if (error instanceof TooManyEntriesError && messageTypeName === "etcdserverpb.TxnRequest")
    return definiteFailure("too-many-operations");
  return definiteFailure("malformed", `Cannot read JSON of ${messageTypeName}: ${messageOf(error)}`);
}
