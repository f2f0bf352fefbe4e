import { describeValue } from "./bytes";
import { invalidArgument } from "../errors";

/**
 * Checks a number that is sent as a 64-bit integer. Returns 0 for `undefined`.
 *
 * @throws {QuorateError} `value` isn't a safe integer, so the server would get a different number.
 */
export function checkWholeNumber(argumentName: string, value: number | undefined): number {
  if (value === undefined || Number.isSafeInteger(value)) return value ?? 0;
  throw invalidArgument(`${argumentName} must be a whole number below 2^53, not ${describeValue(value)}`);
}

/** Like {@link checkWholeNumber}, for an argument that must be given. */
export function requireWholeNumber(argumentName: string, value: number): number {
  if (value === undefined) throw invalidArgument(`${argumentName} is undefined: give a whole number`);
  return checkWholeNumber(argumentName, value);
}

/** Checks the id of a lease or a member, which has 64 bits. */
export function requireId(id: bigint): bigint {
  if (typeof id === "bigint") return id;
  throw invalidArgument(`An id must be a bigint, such as lease.id, not ${describeValue(id)}`);
}
