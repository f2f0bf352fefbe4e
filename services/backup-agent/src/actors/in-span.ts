import type { Span } from "@quorate/telemetry";

/** Ends `span` when `work` ends, and records its error. There is no span if the run is not sampled. */
export async function inSpan<T>(span: Span | undefined, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    span?.fail(error);
    throw error;
  } finally {
    span?.end();
  }
}
