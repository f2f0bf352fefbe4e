import { sizeText } from "@quorate/inspection";
import { plainTextOf } from "./plain-text";
import { kubernetesObjectOf, objectTitle } from "./kubernetes-object";

export interface ReadableValue {
  /** What the value is, such as "JSON" or "Pod default/web (v1)". */
  readonly title: string;
  readonly text: string;
}

const DUMP_BYTES_MAX = 16 * 1024;
const DUMP_LINE_BYTES = 16;
/** Deeper levels aren't indented further. Otherwise a megabyte of brackets would become terabytes of spaces. */
const INDENT_MAX = 20;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g;

export function readableValue(value: Uint8Array): ReadableValue {
  if (value.length === 0) return { title: "Empty", text: "" };
  const text = plainTextOf(value);
  if (text !== undefined) return jsonOf(text) ?? { title: "Text", text };
  const isEncrypted = plainTextOf(value.subarray(0, 8)) === "k8s:enc:";
  return (
    kubernetesObjectOf(value) ?? {
      title: isEncrypted ? "Encrypted by Kubernetes" : "Bytes",
      text: dumpOf(value),
    }
  );
}

function jsonOf(text: string): ReadableValue | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined;
  try {
    type Parsed = { kind?: unknown; apiVersion?: unknown; metadata?: Record<string, unknown> | null };
    const { kind, apiVersion, metadata } = JSON.parse(text) as Parsed;
    const title = objectTitle({
      kind,
      apiVersion,
      name: metadata?.["name"],
      namespace: metadata?.["namespace"],
    });
    return { title: title ?? "JSON", text: indented(text) };
  } catch {
    return undefined;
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
  if (value.length > DUMP_BYTES_MAX) lines.push(`… and ${sizeText(value.length - DUMP_BYTES_MAX)} more`);
  return lines.join("\n");
}
