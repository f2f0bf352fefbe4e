import { Reader, type Field, type Type } from "protobufjs/light";
import { DecodeError } from "../encoding/errors";
import { findMessageType } from "./json-schema";
import { decodedMessageToJson, type JsonOutputOptions } from "./json-output";
import { decodeMessage } from "../encoding/messages";

/**
 * The amount of encoded bytes that are converted at once, which takes a fraction of a millisecond. A single
 * larger value can't be divided.
 */
const CHUNK_BYTES = 64 * 1024;

const LENGTH_DELIMITED = 2;

/**
 * Converts an encoded message to JSON in chunks, so that a text of any length can be created and sent step by
 * step. Joined together, the chunks are the JSON of `messageToJson`.
 *
 * @param type Full name: `etcdserverpb.RangeResponse`.
 * @param bytes Encoded by our own nodes: all occurrences of a field are adjacent.
 * @throws {DecodeError} While iterating, if `bytes` is malformed.
 */
export function* jsonChunks(
  type: string,
  bytes: Uint8Array,
  options: JsonOutputOptions = {},
): Generator<Uint8Array, void> {
  try {
    yield* messageChunks(findMessageType(type), bytes, options);
  } catch (cause) {
    throw cause instanceof DecodeError ? cause : new DecodeError(type, undefined, { cause });
  }
}

/** Adjacent occurrences of one field. */
interface FieldRun {
  readonly field: Field | undefined;
  readonly start: number;
  readonly end: number;
  /** The position of the last occurrence's content, if it has a length. */
  readonly contentStart: number;
  readonly isSingleOccurrence: boolean;
}

function* messageChunks(
  type: Type,
  bytes: Uint8Array,
  options: JsonOutputOptions,
): Generator<Uint8Array, void> {
  if (bytes.length <= CHUNK_BYTES) {
    yield Buffer.from(JSON.stringify(decodeToJson(type, bytes, options)));
    return;
  }
  let separator = "{";
  let openList: Field | undefined;
  for (const run of fieldRuns(type, bytes)) {
    const { field } = run;
    if (field === undefined) continue; // a field of a newer version
    if (openList !== undefined && openList !== field) {
      yield Buffer.from("]");
      openList = undefined;
    }
    const isLarge = run.end - run.contentStart > CHUNK_BYTES && run.isSingleOccurrence;
    if (isLarge && field.resolvedType !== null) {
      const name =
        openList === field ? "," : `${separator}${JSON.stringify(field.name)}:${field.repeated ? "[" : ""}`;
      yield Buffer.from(name);
      yield* messageChunks(field.resolvedType as Type, bytes.subarray(run.contentStart, run.end), options);
    } else {
      // Converts a message that has only this field, and then removes the surrounding braces, or brackets for
      // a list.
      const text = JSON.stringify(decodeToJson(type, bytes.subarray(run.start, run.end), options));
      if (text === "{}") continue;
      const inner = field.repeated ? text.slice(1, -2) : text.slice(1, -1);
      yield Buffer.from(
        openList === field ? `,${inner.slice(JSON.stringify(field.name).length + 2)}` : separator + inner,
      );
    }
    if (field.repeated) openList = field;
    separator = ",";
  }
  yield Buffer.from(`${openList === undefined ? "" : "]"}${separator === "{" ? "{" : ""}}`);
}

function decodeToJson(
  type: Type,
  bytes: Uint8Array,
  options: JsonOutputOptions,
): ReturnType<typeof decodedMessageToJson> {
  return decodedMessageToJson(type, decodeMessage(type.name, type, bytes), options);
}

/** Groups small occurrences of a field. A large occurrence is a run of its own. */
function* fieldRuns(type: Type, bytes: Uint8Array): Generator<FieldRun, void> {
  const reader = Reader.create(bytes);
  let run: FieldRun | undefined;
  while (reader.pos < reader.len) {
    const start = reader.pos;
    const tag = reader.uint32();
    const field = type.fieldsById[tag >>> 3];
    let contentStart = start;
    if ((tag & 7) === LENGTH_DELIMITED) {
      const length = reader.uint32();
      contentStart = reader.pos;
      reader.skip(length);
    } else reader.skipType(tag & 7);
    const end = reader.pos;
    const extendsRun = run !== undefined && run.field === field && end - run.start <= CHUNK_BYTES;
    if (run !== undefined && !extendsRun) yield run;
    run = extendsRun
      ? { ...run!, end, isSingleOccurrence: false }
      : { field, start, end, contentStart, isSingleOccurrence: true };
  }
  if (run !== undefined) yield run;
}
