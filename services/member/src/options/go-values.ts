import { parseDurationMs } from "@quorate/options";

// Values of flags, as Go's package `flag` reads them.

const BOOLEANS: ReadonlyMap<string, boolean> = new Map([
  ...["1", "t", "T", "true", "TRUE", "True"].map((text) => [text, true] as const),
  ...["0", "f", "F", "false", "FALSE", "False"].map((text) => [text, false] as const),
]);

/** Parses a boolean as Go does. Returns `undefined` for any other text, like the functions below. */
export function goBoolean(text: string): boolean | undefined {
  return BOOLEANS.get(text);
}

/**
 * Reads `10`, `+10`, `1_000`, `0x1f`, `0b11`, `0o17` and `017`, which is octal, too. A number beyond the
 * exact integers of JavaScript is lowered to the last one.
 */
export function goInteger(text: string): number | undefined {
  const [, sign = "", digits = ""] = /^([+-]?)(\w+)$/.exec(text) ?? [];
  if (!/^(?:0[xX](?:_?[0-9a-fA-F])+|0[bB](?:_?[01])+|0[oO]?(?:_?[0-7])+|0|[1-9](?:_?[0-9])*)$/.test(digits))
    return undefined;
  const plain = digits.replaceAll("_", "").toLowerCase();
  const size = BigInt(plain.replace(/^0(?=[0-7])/, "0o"));
  const most = BigInt(Number.MAX_SAFE_INTEGER);
  return Number(size < most ? size : most) * (sign === "-" ? -1 : 1);
}

/** Returns milliseconds; 0 for a negative duration, which counts as none in etcd. */
export function goDurationMs(text: string): number | undefined {
  const [, sign, size = ""] = /^([+-]?)(.*)$/s.exec(text) ?? [];
  const milliseconds = parseDurationMs(size);
  return sign === "-" && milliseconds !== undefined ? 0 : milliseconds;
}
