import { binaryString } from "@quorate/base";

/** A recorded history breaks a guarantee. */
export class HistoryViolation extends Error {
  override readonly name = "HistoryViolation";
}

/**
 * A history or run proves nothing, because too little happened or a check reached its limits. This doesn't
 * mean success.
 */
export class NotCheckedError extends Error {
  override readonly name = "NotCheckedError";
}

/**
 * Reports a violation.
 *
 * @param details Printed as JSON.
 * @throws {HistoryViolation} Always.
 */
export function reportViolation(what: string, details: unknown): never {
  throw new HistoryViolation(`${what}: ${toReadableJson(details)}`);
}

/** JSON for people, with ids in hexadecimal and bytes as text. */
export function toReadableJson(details: unknown): string {
  return JSON.stringify(details, (_key, value: unknown) => {
    if (typeof value === "bigint") return value.toString(16);
    if (value === Infinity) return "never";
    return value instanceof Uint8Array ? binaryString(value) : value;
  });
}
