import { decodeUtf8, utf8 } from "@quorate/base";
import {
  DecodeError,
  JsonMappingError,
  messageFromJson,
  messageToJson,
  parseJson,
  type JsonValue,
} from "@quorate/protocol";
import { JsonSplitter, JsonStreamError } from "../../../../services/kv-gateway/src/front/http/json-splitter";
import { exactText } from "../engine/shape";
import { fuzzTarget, type FuzzTarget } from "../engine/fuzz-target";
import { samplesOf } from "./message-sample";

/**
 * Requests with every kind of field that the HTTP API maps: nested, repeated, enums, oneofs, 64 bits and
 * bytes.
 */
const TYPES = ["TxnRequest", "RangeRequest", "WatchRequest", "LeaseGrantRequest", "AlarmRequest"].map(
  (name) => `etcdserverpb.${name}`,
);

const OBJECT_BYTES_MAX = 4096;
/** Other work runs between chunks, so many chunks don't block the process. */
const CHUNKS_MAX = 512;

const WORDS = [
  "{}",
  "[]",
  "null",
  "true",
  '"',
  "1e400",
  "-0",
  "9223372036854775808",
  "__proto__",
  "\\ud800",
  "{{",
  "[[",
];

function asJson(value: JsonValue): string {
  return JSON.stringify(value, (_, field: unknown) => (typeof field === "bigint" ? `${field}` : field));
}

function fromJson(type: string): FuzzTarget {
  return fuzzTarget({
    name: `json-${type.slice(type.indexOf(".") + 1)}`,
    decode: (input) => messageFromJson(type, parseJson(decodeUtf8(input))),
    declares: [SyntaxError, JsonMappingError],
    // The value is written in its normal form, which must read as the same value.
    encode: (message) => utf8(asJson(messageToJson(type, message))),
    seeds: () => samplesOf(type).map((bytes) => utf8(asJson(messageToJson(type, bytes)))),
    dictionary: WORDS.map(utf8),
  });
}

function toJson(type: string): FuzzTarget {
  return fuzzTarget({
    name: `to-json-${type.slice(type.indexOf(".") + 1)}`,
    decode: (input) => messageToJson(type, input),
    declares: [DecodeError],
    skipsUnknownFields: true,
    seeds: () => samplesOf(type),
  });
}

export const jsonTargets: readonly FuzzTarget[] = [
  fuzzTarget({
    name: "json-text",
    decode: (input) => {
      const value = parseJson(decodeUtf8(input));
      exactText(value); // code that walks over the value must not run out of stack
      return value;
    },
    declares: [SyntaxError],
    seeds: () => [utf8('{"key":"YQ==","lease":9223372036854775807,"limit":"5","list":[1,-2.5e3,null,true]}')],
    dictionary: WORDS.map(utf8),
  }),
  fuzzTarget({
    name: "json-stream",
    // The first byte is the size of the chunks.
    decode: (input) => {
      const splitter = new JsonSplitter(OBJECT_BYTES_MAX);
      const size = Math.max(1 + (input[0] ?? 0), Math.ceil(input.length / CHUNKS_MAX));
      const objects: string[] = [];
      for (let at = 1; at < input.length; at += size) {
        for (const text of splitter.push(input.subarray(at, at + size))) objects.push(text);
        if (splitter.partialBytes > OBJECT_BYTES_MAX) throw new Error("It keeps more than the limit");
      }
      splitter.end();
      return objects;
    },
    declares: [JsonStreamError],
    seeds: () => [utf8('~{"a":"}"} {"b":[{}]}'), utf8('\u0001{"\\"\\\\":{}}')],
    dictionary: WORDS.map(utf8),
  }),
  ...TYPES.map(fromJson),
  toJson("etcdserverpb.TxnResponse"),
  toJson("etcdserverpb.WatchResponse"),
  toJson("etcdserverpb.StatusResponse"),
];
