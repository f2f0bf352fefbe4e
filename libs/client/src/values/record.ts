/**
 * True for an object literal, and for an object of the application's own classes. False for arrays, maps,
 * promises and the like.
 */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return Object.prototype.toString.call(value) === "[object Object]";
}
