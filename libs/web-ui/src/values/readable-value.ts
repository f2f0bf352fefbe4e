import { shortened, sizeText } from "@quorate/inspection";
import { describeObject } from "@quorate/kubernetes";
import { plainTextOf } from "./plain-text";

export interface ReadableValue {
  /** What the value is, such as "JSON" or "Pod default/web (v1)". */
  readonly title: string;
  readonly text: string;
  /** What "Copy" gives: text as it is stored, and an object of Kubernetes as it is shown. Missing for other bytes. */
  readonly copyText: string | undefined;
  /** The bytes at the end that `text` lacks. */
  readonly cutBytes: number;
  /** True if `text` hides a Secret's data. */
  readonly hasHidden: boolean;
}

export interface ValueContext {
  readonly key: string;
  readonly revision?: number | undefined;
  readonly showSecrets?: boolean | undefined;
}

const PREVIEW_BYTES_MAX = 1024;
const DUMP_BYTES_MAX = 16 * 1024;
const DUMP_LINE_BYTES = 16;
/** Deeper levels aren't indented further. Otherwise a megabyte of brackets would become terabytes of spaces. */
const INDENT_MAX = 20;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g;

export function readableValue(value: Uint8Array, { key, ...options }: ValueContext): ReadableValue {
  const whole = { cutBytes: 0, hasHidden: false };
  if (value.length === 0) return { ...whole, title: "Empty", text: "", copyText: undefined };
  const described = describeObject(key, value, options);
  if (described !== undefined && (described.object !== undefined || described.hasHidden)) {
    const { title, text, hasHidden } = described;
    return { ...whole, title, text, hasHidden, copyText: text || undefined };
  }
  const text = described ? undefined : plainTextOf(value);
  if (text === undefined) {
    const cutBytes = Math.max(0, value.length - DUMP_BYTES_MAX);
    return {
      ...whole,
      title: described?.title ?? "Bytes",
      text: dumpOf(value),
      copyText: undefined,
      cutBytes,
    };
  }
  return {
    ...whole,
    copyText: text,
    ...(isJson(text) ? { title: "JSON", text: indented(text) } : { title: "Text", text }),
  };
}

/** Returns the name of an object of Kubernetes, the beginning of a short text, or else the size. */
export function previewOf(key: string, value: Uint8Array): string {
  if (value.length > PREVIEW_BYTES_MAX) return sizeText(value.length);
  return shortened(describeObject(key, value)?.title ?? plainTextOf(value) ?? sizeText(value.length), 60);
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

/** Changes only white space. `JSON.stringify` would round large numbers and drop repeated names. */
function indented(json: string): string {
  let depth = 0;
  const newLine = (change: number): string => `\n${"  ".repeat(Math.min((depth += change), INDENT_MAX))}`;
  return json.replace(JSON_TOKEN, (token) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    return token === ":" ? ": " : token.trim();
  });
}

function dumpOf(value: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < Math.min(value.length, DUMP_BYTES_MAX); at += DUMP_LINE_BYTES) {
    const bytes = [...value.subarray(at, at + DUMP_LINE_BYTES)];
    const hex = bytes.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const letters = bytes
      .map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "."))
      .join("");
    lines.push(`${at.toString(16).padStart(4, "0")}  ${hex.padEnd(3 * DUMP_LINE_BYTES)} ${letters}`);
  }
  return lines.join("\n");
}
