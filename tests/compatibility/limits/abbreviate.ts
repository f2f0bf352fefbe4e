import { hash } from "node:crypto";
import Long from "long";

import type { Difference } from "../etcd/comparison";
import type { Outcome } from "../etcd/outcome";
import type { KvRequest } from "../etcd/request-generator";

const SHOWN_WHOLE_MAX = 24;
const HEAD_SHOWN = 8;
const ITEMS_SHOWN = 3;

/**
 * Shortens a request or a response for people: long keys and values to their length, long lists to their
 * first items.
 */
export function inShort(value: unknown): string {
  if (value instanceof Uint8Array) return bytesInShort(value);
  if (typeof value === "string") return textInShort(value);
  if (Array.isArray(value)) {
    const shown = value.slice(0, ITEMS_SHOWN).map(inShort);
    const rest = value.length - shown.length;
    return `[${[...shown, ...(rest > 0 ? [`… ${rest} more`] : [])].join(", ")}]`;
  }
  if (value === null || typeof value !== "object" || Long.isLong(value)) return String(value);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{ ${fields.map(([name, field]) => `${name}: ${inShort(field)}`).join(", ")} }`;
}

/** Short text for `bytes`, which is equal only for equal bytes. */
export function bytesInShort(bytes: Uint8Array): string {
  if (bytes.length <= SHOWN_WHOLE_MAX) return JSON.stringify(Buffer.from(bytes).toString("latin1"));
  const head = JSON.stringify(Buffer.from(bytes.subarray(0, HEAD_SHOWN)).toString("latin1"));
  return `${head}… (${bytes.length} bytes, ${hash("sha1", bytes).slice(0, 8)})`;
}

function textInShort(text: string): string {
  return text.length <= 200 ? text : `${text.slice(0, HEAD_SHOWN)}… (${text.length} characters)`;
}

export function requestInShort({ method, request }: KvRequest): string {
  return `${method} ${inShort(request)}`;
}

/**
 * A request and the difference between its responses. Errors are shown in full, answers only by their first
 * difference.
 */
export function differenceInShort({ request, reference, subject }: Difference): string {
  const isError = reference.kind === "error" || subject.kind === "error";
  const how = isError
    ? `Quorate's answer is ${outcomeInShort(subject)}, etcd's is ${outcomeInShort(reference)}`
    : `Quorate and etcd answer differently: ${firstDifference(subject.body, reference.body)}`;
  return `${requestInShort(request)}: ${how}`;
}

function outcomeInShort(outcome: Outcome): string {
  return outcome.kind === "error" ? `the error ${outcome.code}, "${outcome.text}"` : inShort(outcome.body);
}

/** Describes the first difference between two responses. `undefined` if they are equal. */
function firstDifference(one: unknown, other: unknown, path = ""): string | undefined {
  if (one === other) return undefined;
  if (one === null || other === null || typeof one !== "object" || typeof other !== "object")
    return `${path || "the answer"}: ${inShort(one)} against ${inShort(other)}`;
  const names = new Set([...Object.keys(one), ...Object.keys(other)]);
  for (const name of names) {
    const [a, b] = [one, other].map((part) => (part as Readonly<Record<string, unknown>>)[name]);
    const found = firstDifference(a, b, path === "" ? name : `${path}.${name}`);
    if (found !== undefined) return found;
  }
  return undefined;
}
