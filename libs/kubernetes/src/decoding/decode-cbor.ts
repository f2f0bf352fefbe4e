/**
 * Reads the CBOR (RFC 8949) in which an API server may store custom resources. A general library would need
 * as much code to undo Kubernetes' conventions: text is written as byte strings, and real bytes have the tag
 * for base64.
 */
import { base64Text, utf8Text } from "../json/byte-text";
import { DEPTH_MAX, integerJson, setProperty, type Json } from "../json/json";

const MAJOR = { unsigned: 0, negative: 1, bytes: 2, text: 3, list: 4, map: 5, tag: 6, simple: 7 };
const BASE64_TAG = 22;
const SIMPLE: Readonly<Record<number, Json>> = { 20: false, 21: true, 22: null };

/**
 * Decodes CBOR to JSON. Returns `undefined` if the bytes aren't valid CBOR, or use a feature that Kubernetes
 * doesn't write.
 */
export function decodeCbor(bytes: Uint8Array): Json | undefined {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let offset = 0;

  function readBytes(length: number): Uint8Array {
    if (offset + length > bytes.length) throw new RangeError("The value is cut off.");
    offset += length;
    return bytes.subarray(offset - length, offset);
  }

  function readItem(depth: number, isBase64 = false): Json {
    const head = readBytes(1)[0]!;
    const info = head & 0x1f;
    if (depth > DEPTH_MAX || info > 27) throw new RangeError("The value is too deep, or has no length.");
    const start = offset;
    const argument =
      info < 24
        ? BigInt(info)
        : readBytes(2 ** (info - 24)).reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
    const count = Number(argument);
    switch (head >> 5) {
      case MAJOR.unsigned:
        return integerJson(argument);
      case MAJOR.negative:
        return integerJson(-1n - argument);
      case MAJOR.bytes:
      case MAJOR.text:
        return (isBase64 ? base64Text : utf8Text)(readBytes(count));
      case MAJOR.list: {
        const list: Json[] = [];
        while (list.length < count) list.push(readItem(depth + 1));
        return list;
      }
      case MAJOR.map: {
        const object: Record<string, Json> = {};
        for (let done = 0; done < count; done += 1) {
          const name = readItem(depth + 1);
          if (typeof name !== "string") throw new RangeError("A member's name is no text.");
          setProperty(object, name, readItem(depth + 1));
        }
        return object;
      }
      case MAJOR.tag:
        return readItem(depth + 1, count === BASE64_TAG);
      default:
        return info < 25 ? simpleValue(count) : readFloat(start, info, count);
    }
  }

  function readFloat(start: number, info: number, bits: number): number {
    if (info > 25) return info === 26 ? view.getFloat32(start) : view.getFloat64(start);
    // Older browsers lack `getFloat16`.
    const exponent = (bits >> 10) & 0x1f;
    const size = ((bits & 0x3ff) + (exponent === 0 ? 0 : 0x400)) * 2 ** (Math.max(exponent, 1) - 25);
    return bits >> 15 === 0 ? size : -size;
  }

  try {
    const json = readItem(0);
    return offset === bytes.length ? json : undefined;
  } catch {
    return undefined;
  }
}

function simpleValue(number: number): Json {
  const value = SIMPLE[number];
  if (value === undefined) throw new RangeError("JSON has no such value.");
  return value;
}
