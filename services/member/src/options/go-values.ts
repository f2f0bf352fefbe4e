import { parseDurationMs } from "@quorate/options";

// Values of flags, as Go's package `flag` reads them.

const BOOLEANS: ReadonlyMap<string, boolean> = new Map([
  ...["1", "t", "T", "true", "TRUE", "True"].map((text) => [text, true] as const),
  ...["0", "f", "F", "false", "FALSE", "False"].map((text) => [text, false] as const),
]);

/** Parses a boolean as Go does. Returns `undefined` if the text is not a boolean. */
export function goBoolean(text: string): boolean | undefined {
  return BOOLEANS.get(text);
}

/**
 * Parses an integer as Go does: `10`, `+10`, `1_000`, `0x1f`, `0b11`, and the octal forms `0o17` and `017`.
 * The result is clamped to JavaScript's range of safe integers.
 */
export function goInteger(text: string): number | undefined {
  const [, sign = "", digits = ""] = /^([+-]?)(\w+)$/.exec(text) ?? [];
  if (!/^(?:0[xX](?:_?[0-9a-fA-F])+|0[bB](?:_?[01])+|0[oO]?(?:_?[0-7])+|0|[1-9](?:_?[0-9])*)$/.test(digits))
    return undefined;
  const normalizedDigits = digits.replaceAll("_", "").toLowerCase();
  const magnitude = BigInt(normalizedDigits.replace(/^0(?=[0-7])/, "0o"));
  const maxSafeInteger = BigInt(Number.MAX_SAFE_INTEGER);
  return Number(magnitude < maxSafeInteger ? magnitude : maxSafeInteger) * (sign === "-" ? -1 : 1);
}

/**
 * Parses a duration as Go does, and returns it in milliseconds. A negative duration becomes 0, because etcd
 * treats it as unset.
 */
export function goDurationMs(text: string): number | undefined {
  const [, sign, unsignedText = ""] = /^([+-]?)(.*)$/s.exec(text) ?? [];
  const milliseconds = parseDurationMs(unsignedText);
  return sign === "-" && milliseconds !== undefined ? 0 : milliseconds;
}
