/**
 * Calls `end` for each error that nothing caught. It must end the process, because the state after such an error is unknown.
 *
 * @returns Ends this, for another part of the process that takes over.
 */
export function onUnexpectedError(end: (error: Error) => void): () => void {
  const report = (reason: unknown): void =>
    end(reason instanceof Error ? reason : new Error(String(reason), { cause: reason }));
  process.on("uncaughtException", report);
  process.on("unhandledRejection", report);
  return () => void process.off("uncaughtException", report).off("unhandledRejection", report);
}
