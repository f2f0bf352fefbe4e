const MS_PER_UNIT: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3, // U+00B5
  μs: 1e-3, // U+03BC
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
};
// The two Unicode signs for "micro" are written as escapes, because a single character above 255 makes V8
// store the program's whole source with two bytes per character.
const DURATION_PART = /(\d+(?:\.\d*)?|\.\d+)(ns|us|\u00b5s|\u03bcs|ms|s|m|h)/g;

/**
 * Parses a duration of etcd's flags: `10m`, `1h30m`, `1.5h`, `500ms`, `0`.
 *
 * @returns Milliseconds, or `undefined` for other text. `0` is the only number that needs no unit.
 */
export function parseDurationMs(text: string): number | undefined {
  if (text === "0") return 0;
  let totalMs = 0;
  let matchedLength = 0;
  for (const [part, amount, unit] of text.matchAll(DURATION_PART)) {
    totalMs += Number(amount) * MS_PER_UNIT[unit!]!;
    matchedLength += part.length;
  }
  return text !== "" && matchedLength === text.length ? totalMs : undefined;
}
