import { inspect } from "node:util";
import { messageOf } from "@quorate/base";

/** Returns a text for anything that a handler may throw. An object without a prototype has no text, and a getter may throw itself. */
export function reasonOf(thrown: unknown, textOf: (thrown: unknown) => unknown = messageOf): string {
  for (const way of [textOf, inspect]) {
    try {
      return String(way(thrown));
    } catch {
      continue;
    }
  }
  return "a value that has no text";
}
