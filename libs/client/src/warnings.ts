/** A program that makes ever new mistakes must not fill the memory or its log. */
const WARNINGS_MAX = 256;
const given = new Set<string>();

/** Gives the process a warning, unless it has had the same one. */
export function warnOnce(code: `QUORATE_${string}`, message: string): void {
  if (given.has(message) || given.size >= WARNINGS_MAX) return;
  given.add(message);
  process.emitWarning(message, { code });
}
