/**
 * The maximum number of distinct warnings per process. The limit keeps a program that causes ever new
 * warnings from filling its memory or its log.
 */
const WARNINGS_MAX = 256;
const emittedWarnings = new Set<string>();

/** Emits a process warning, unless the same message was emitted before. */
export function warnOnce(code: `QUORATE_${string}`, message: string): void {
  if (emittedWarnings.has(message) || emittedWarnings.size >= WARNINGS_MAX) return;
  emittedWarnings.add(message);
  process.emitWarning(message, { code });
}
