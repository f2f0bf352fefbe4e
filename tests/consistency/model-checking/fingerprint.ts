import { hash } from "node:crypto";
import { Deque } from "@quorate/base";

/**
 * Returns a hash of all data that `root` leads to. Functions are left out: the core's closures hold no state
 * of their own.
 */
export function fingerprint(root: unknown): string {
  const instances = new Set<object>();
  const textOf = (value: unknown): string => {
    if (typeof value === "function") return "";
    if (typeof value !== "object" || value === null) return String(value);
    if (value instanceof Uint8Array) return value.join(" ");
    if (Array.isArray(value) || value instanceof Deque || value instanceof Map || value instanceof Set)
      return `[${Array.from(value as Iterable<unknown>, textOf).join()}]`;
    // Only instances of classes refer to each other in circles.
    if (instances.has(value)) return "^";
    if (value.constructor !== Object) instances.add(value);
    return `{${Object.entries(value)
      .map(([name, field]) => `${name}:${textOf(field)}`)
      .join()}}`;
  };
  return hash("sha1", textOf(root), "base64");
}
