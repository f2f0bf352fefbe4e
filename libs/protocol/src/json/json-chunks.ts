import { Reader, type Field, type Type } from "protobufjs/light";
import { DecodeError } from "../encoding/errors";
import { findMessageType } from "./json-schema";
import { decodedMessageToJson, type JsonOutputOptions } from "./json-output";
import { decodeMessage } from "../encoding/messages";

/**
 * How many bytes of protobuf are converted to JSON at once. This amount takes a fraction of a millisecond. A
 * single larger value is converted whole.
 */
const CHUNK_BYTES = 64 * 1024;

const LENGTH_DELIMITED = 2;

/**
 * Converts an encoded message to JSON in chunks, so that a text of any length can be created and sent step by
 * step. Joined together, the chunks are the JSON of `messageToJson`.
 *
 * @param type Full name: `etcdserverpb.RangeResponse`.
 * @param bytes A message that Quorate has encoded, so that all occurrences of a field are adjacent.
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

/** A run of adjacent occurrences of one field in an encoded protobuf message. */
interface FieldRun {
  /** The field's definition; `undefined` for an unknown field. */
  readonly field: Field | undefined;
  readonly start: number;
  readonly end: number;
  /**
   * The offset at which the content of the run's first occurrence starts, after the tag and length of a
   * length-delimited field.
   */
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
  let textBeforeNextField = "{";
  let openListField: Field | undefined;
  for (const run of fieldRuns(type, bytes)) {
    const { field } = run;
    if (field === undefined) continue; // a field of a newer version
    if (openListField !== undefined && openListField !== field) {
      yield Buffer.from("]");
      openListField = undefined;
    }
    const isLargeSingleOccurrence = run.end - run.contentStart > CHUNK_BYTES && run.isSingleOccurrence;
    if (isLargeSingleOccurrence && field.resolvedType !== null) {
      const openingText =
        openListField === field
          ? ","
          : `${textBeforeNextField}${JSON.stringify(field.name)}:${field.repeated ? "[" : ""}`;
      yield Buffer.from(openingText);
      yield* messageChunks(field.resolvedType as Type, bytes.subarray(run.contentStart, run.end), options);
    } else {
      // Convert a message that has only this field to JSON. Then strip the outer braces, and for a list also
      // the closing bracket.
      const text = JSON.stringify(decodeToJson(type, bytes.subarray(run.start, run.end), options));
      if (text === "{}") continue;
      const fieldJson = field.repeated ? text.slice(1, -2) : text.slice(1, -1);
      yield Buffer.from(
        openListField === field
          ? `,${fieldJson.slice(JSON.stringify(field.name).length + 2)}`
          : textBeforeNextField + fieldJson,
      );
    }
    if (field.repeated) openListField = field;
    textBeforeNextField = ",";
  }
  yield Buffer.from(`${openListField === undefined ? "" : "]"}${textBeforeNextField === "{" ? "{" : ""}}`);
}

function decodeToJson(
  type: Type,
  bytes: Uint8Array,
  options: JsonOutputOptions,
): ReturnType<typeof decodedMessageToJson> {
  return decodedMessageToJson(type, decodeMessage(type.name, type, bytes), options);
}

/**
 * Splits an encoded message into runs of adjacent occurrences of the same field. A run has at most
 * `CHUNK_BYTES`, unless it is a single larger occurrence.
 */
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
