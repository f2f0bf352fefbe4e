import { truncateText, sizeText } from "@quorate/inspection";
import { describeObject } from "@quorate/kubernetes";
import { decodePlainText } from "./plain-text";

export interface ReadableValue {
  /** What the value is, such as "JSON" or "Pod default/web (v1)". */
  readonly title: string;
  readonly text: string;
  /**
   * The text that the Copy button copies: a text value exactly as stored, or a Kubernetes object as
   * displayed. `undefined` for a binary value.
   */
  readonly copyText: string | undefined;
  /** How many bytes at the end were truncated from `text`. */
  readonly cutBytes: number;
  /** True if the value is a Kubernetes Secret whose data are hidden in `text`. */
  readonly hasHidden: boolean;
}

/** Where a value comes from, and whether the data of a Kubernetes Secret may be shown. */
export interface ValueContext {
  readonly key: string;
  readonly revision?: number | undefined;
  readonly showSecrets?: boolean | undefined;
}

/** A larger value is previewed only by its size. */
const PREVIEW_BYTES_MAX = 1024;
const HEX_DUMP_BYTES_MAX = 16 * 1024;
const HEX_DUMP_LINE_BYTES = 16;
/**
 * The maximum indentation depth of pretty-printed JSON. Without a limit, a megabyte of nested brackets would
 * become terabytes of spaces.
 */
const INDENT_DEPTH_MAX = 20;
/**
 * Matches the parts of JSON that affect indentation: a string, an empty object or array, a punctuation
 * character, or white space.
 */
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g;

export function readableValue(value: Uint8Array, { key, ...options }: ValueContext): ReadableValue {
  const defaults = { cutBytes: 0, hasHidden: false };
  if (value.length === 0) return { ...defaults, title: "Empty", text: "", copyText: undefined };
  const objectDescription = describeObject(key, value, options);
  if (
    objectDescription !== undefined &&
    (objectDescription.object !== undefined || objectDescription.hasHidden)
  ) {
    const { title, text, hasHidden } = objectDescription;
    return { ...defaults, title, text, hasHidden, copyText: text || undefined };
  }
  const text = objectDescription ? undefined : decodePlainText(value);
  if (text === undefined) {
    const cutBytes = Math.max(0, value.length - HEX_DUMP_BYTES_MAX);
    return {
      ...defaults,
      title: objectDescription?.title ?? "Bytes",
      text: hexDump(value),
      copyText: undefined,
      cutBytes,
    };
  }
  return {
    ...defaults,
    copyText: text,
    ...(isJson(text) ? { title: "JSON", text: indentJson(text) } : { title: "Text", text }),
  };
}

/**
 * Returns a short preview of a value: the name of a Kubernetes object, the beginning of a short text, or else
 * the size.
 */
export function previewOf(key: string, value: Uint8Array): string {
  if (value.length > PREVIEW_BYTES_MAX) return sizeText(value.length);
  return truncateText(
    describeObject(key, value)?.title ?? decodePlainText(value) ?? sizeText(value.length),
    60,
  );
}

function isJson(text: string): boolean {
  if (!/^\s*[[{]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Pretty-prints JSON by changing only white space. `JSON.stringify` would round large numbers and drop
 * repeated names.
 */
function indentJson(json: string): string {
  let depth = 0;
  const newLine = (depthChange: number): string => {
    depth += depthChange;
    return `\n${"  ".repeat(Math.min(depth, INDENT_DEPTH_MAX))}`;
  };
  return json.replace(JSON_TOKEN, (token) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    return token === ":" ? ": " : token.trim();
  });
}

function hexDump(value: Uint8Array): string {
  const lines: string[] = [];
  for (let offset = 0; offset < Math.min(value.length, HEX_DUMP_BYTES_MAX); offset += HEX_DUMP_LINE_BYTES) {
    const bytes = [...value.subarray(offset, offset + HEX_DUMP_LINE_BYTES)];
    const hex = bytes.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const asciiColumn = bytes
      .map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "."))
      .join("");
    lines.push(
      `${offset.toString(16).padStart(4, "0")}  ${hex.padEnd(3 * HEX_DUMP_LINE_BYTES)} ${asciiColumn}`,
    );
  }
  return lines.join("\n");
}
