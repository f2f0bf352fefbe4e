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
 * The largest response, in encoded bytes, that is converted to JSON in one turn of the event loop. It takes a
 * few milliseconds.
 */
const SYNC_JSON_BYTES_MAX = 256 * 1024;

/** The full names of a method's messages. */
export interface JsonMessages {
  readonly request: string;
  readonly response: string;
  /** See `parseJson`. */
  readonly entriesMax?: number | undefined;
  /** True: a large response comes as the outcome's `json`, chunk by chunk. Otherwise it is joined first. */
  readonly acceptsChunks?: boolean;
}

/**
 * Wraps `method` so that it takes and gives JSON text, by etcd's mapping. The context of a call must not have
 * `takesParts`.
 */
export function jsonMethod(method: ApiMethod, messages: JsonMessages): ApiMethod {
  return (text, context, done) => {
    let request: Uint8Array;
    try {
      // `nats request SUBJECT ""` sends an empty text for a request without fields.
      const json = text.length === 0 ? {} : parseJson(decodeUtf8(text), messages.entriesMax);
      request = messageFromJson(messages.request, json, context.json);
    } catch (error) {
      done({ kind: "failed", failure: malformed(messages.request, error) });
      return undefined;
    }
    return method(request, context, (outcome) => {
      if (outcome.kind === "failed") return done(outcome);
      const { bytes, memoryHandle: hold } = outcome;
      if (bytes.length <= SYNC_JSON_BYTES_MAX)
        return done(jsonOutcome(messages.response, bytes, context.json));
      hold?.retain();
      const json = new ChunkedJson(
        messages.response,
        hold === undefined ? new Uint8Array(bytes) : bytes,
        hold,
        context.json,
      );
      if (messages.acceptsChunks === true) done({ kind: "ok", bytes: EMPTY_BYTES, json });
      else json.join((text) => done(text === undefined ? conversionFailure() : { kind: "ok", bytes: text }));
    });
  };
}

/** The request is already carried out, so a response that can't be converted is an internal error. */
function jsonOutcome(type: string, bytes: Uint8Array, options?: JsonOutputOptions): CallOutcome {
  try {
    return { kind: "ok", bytes: Buffer.from(JSON.stringify(messageToJson(type, bytes, options))) };
  } catch (error) {
    return conversionFailure(messageOf(error));
  }
}

function conversionFailure(reason = "it is no message"): CallOutcome {
  return { kind: "failed", failure: definiteFailure("internal", `Cannot show the answer: ${reason}`) };
}

function malformed(type: string, error: unknown): RequestFailure {
  if (error instanceof TooManyEntriesError && type === "etcdserverpb.TxnRequest")
    return definiteFailure("too-many-operations");
  return definiteFailure("malformed", `Cannot read JSON of ${type}: ${messageOf(error)}`);
}
