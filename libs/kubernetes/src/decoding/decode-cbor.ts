/**
 * Decodes CBOR (RFC 8949), in which a Kubernetes API server may store custom resources. Kubernetes writes
 * text as CBOR byte strings, and marks binary data with the base64 tag. No CBOR library is used, because
 * adapting one to these conventions would take as much code as this decoder.
 */
import { base64Text, utf8Text } from "../json/byte-text";
import { DEPTH_MAX, integerJson, setProperty, type Json } from "../json/json";

const CBOR_MAJOR_TYPE = { unsigned: 0, negative: 1, bytes: 2, text: 3, list: 4, map: 5, tag: 6, simple: 7 };
const BASE64_TAG = 22;
const CBOR_SIMPLE_VALUES: Readonly<Record<number, Json>> = { 20: false, 21: true, 22: null };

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
    const initialByte = readBytes(1)[0]!;
    const additionalInfo = initialByte & 0x1f;
    if (depth > DEPTH_MAX || additionalInfo > 27)
      throw new RangeError("The value is too deep, or has no length.");
    const argumentOffset = offset;
    const cborArgument =
      additionalInfo < 24
        ? BigInt(additionalInfo)
        : readBytes(2 ** (additionalInfo - 24)).reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
    const argumentAsNumber = Number(cborArgument);
    switch (initialByte >> 5) {
      case CBOR_MAJOR_TYPE.unsigned:
        return integerJson(cborArgument);
      case CBOR_MAJOR_TYPE.negative:
        return integerJson(-1n - cborArgument);
      case CBOR_MAJOR_TYPE.bytes:
      case CBOR_MAJOR_TYPE.text:
        return (isBase64 ? base64Text : utf8Text)(readBytes(argumentAsNumber));
      case CBOR_MAJOR_TYPE.list: {
        const list: Json[] = [];
        while (list.length < argumentAsNumber) list.push(readItem(depth + 1));
        return list;
      }
      case CBOR_MAJOR_TYPE.map: {
        const object: Record<string, Json> = {};
        for (let pairsRead = 0; pairsRead < argumentAsNumber; pairsRead += 1) {
          const name = readItem(depth + 1);
          if (typeof name !== "string") throw new RangeError("A member's name is no text.");
          setProperty(object, name, readItem(depth + 1));
        }
        return object;
      }
      case CBOR_MAJOR_TYPE.tag:
        return readItem(depth + 1, argumentAsNumber === BASE64_TAG);
      default:
        return additionalInfo < 25
          ? simpleValue(argumentAsNumber)
          : readFloat(argumentOffset, additionalInfo, argumentAsNumber);
    }
  }

  function readFloat(floatOffset: number, additionalInfo: number, bits: number): number {
    if (additionalInfo > 25)
      return additionalInfo === 26 ? view.getFloat32(floatOffset) : view.getFloat64(floatOffset);
    // Decodes a half-precision float by hand, because older browsers lack `DataView.getFloat16`.
    const exponent = (bits >> 10) & 0x1f;
    const magnitude = ((bits & 0x3ff) + (exponent === 0 ? 0 : 0x400)) * 2 ** (Math.max(exponent, 1) - 25);
    return bits >> 15 === 0 ? magnitude : -magnitude;
  }

  try {
    const json = readItem(0);
    return offset === bytes.length ? json : undefined;
  } catch {
    return undefined;
  }
}

function simpleValue(simpleValueCode: number): Json {
  const value = CBOR_SIMPLE_VALUES[simpleValueCode];
  if (value === undefined) throw new RangeError("JSON has no such value.");
  return value;
}
