import { inspect } from "node:util";
import { messageOf } from "@quorate/base";

/** Returns a text for anything that a handler may throw. A plain object has no text of its own, and a getter may throw itself. */
export function reasonOf(thrown: unknown, textOf: (thrown: unknown) => unknown = messageOf): string {
  for (const way of [textOf, inspect]) {
    try {
      const text = String(way(thrown));
      if (text !== "[object Object]") return text;
    } catch {
      continue;
    }
  }
  return "a value that has no text";
}
